"""Prints the Debian packages that the demo lacks. Standard library only, because it runs before .venv exists."""

import shutil
import sys

from tests.support.system.servers import Postgres, RabbitMQ

KEEP_TOOLS = ("curl", "openssl")
"""For the command that ``--keep`` prints, and those in docs/guides/pipeline.md."""


def missing_packages(*, keep: bool) -> list[str]:
    """Return the packages to install."""
    missing = [kind.package for kind in (RabbitMQ, Postgres) if not kind.installed()]
    if keep:
        missing += [tool for tool in KEEP_TOOLS if shutil.which(tool) is None]
    return missing


if __name__ == "__main__":
    print(*missing_packages(keep="--keep" in sys.argv))
