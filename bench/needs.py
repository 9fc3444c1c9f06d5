"""Print, on one line, the missing Debian packages that the benchmarks need."""

from __future__ import annotations

import shutil

from tests.support.system.servers import Postgres, RabbitMQ


def missing() -> list[str]:
    """Their names."""
    needed = [server.package for server in (RabbitMQ, Postgres) if not server.installed()]
    return needed + [package for tool, package in {"wrk": "wrk", "npm": "npm"}.items() if shutil.which(tool) is None]


if __name__ == "__main__":
    print(*missing())
