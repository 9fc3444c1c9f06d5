"""Print, on one line, the missing Debian packages that the benchmarks need."""

from __future__ import annotations

import shutil
import subprocess
import sys

from bench.typeset.languages import PACKAGES
from tests.support.system.servers import Postgres, RabbitMQ


def missing() -> list[str]:
    """Their names."""
    needed = [server.package for server in (RabbitMQ, Postgres) if not server.installed()]
    return needed + [package for tool, package in {"wrk": "wrk", "npm": "npm"}.items() if shutil.which(tool) is None]


def missing_for_typeset() -> list[str]:
    """The programs and fonts of the typeset check. Without Debian's package manager, they are taken to be there."""
    if shutil.which("dpkg-query") is None:
        return []
    listing = subprocess.check_output(
        ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package}\n"], text=True
    )
    return [package for package in PACKAGES if f"installed {package}" not in listing.splitlines()]


if __name__ == "__main__":
    print(*(missing_for_typeset() if sys.argv[1:] == ["typeset"] else missing()))
