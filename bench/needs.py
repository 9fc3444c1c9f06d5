"""Print, on one line, the missing Debian packages that the benchmarks need."""

import shutil
import subprocess
import sys
from collections.abc import Sequence

from bench import scan_pages
from bench.typeset import languages
from tests.support.system.servers import Postgres, RabbitMQ

OWN_PACKAGES = {"typeset": languages.PACKAGES, "scans": scan_pages.PACKAGES, "web-pages": ("chromium", "util-linux")}
"""The programs, fonts and data that only one benchmark needs."""


def missing() -> list[str]:
    """Their names."""
    needed = [server.package for server in (RabbitMQ, Postgres) if not server.installed()]
    if not shutil.which("tesseract"):
        needed.append("tesseract-ocr")
    return needed if shutil.which("wrk") else [*needed, "wrk"]


def not_installed(packages: Sequence[str]) -> list[str]:
    """Those that are missing. Without Debian's package manager, they are taken to be there."""
    if shutil.which("dpkg-query") is None:
        return []
    listing = subprocess.check_output(
        ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package}\n"], text=True
    )
    return [package for package in packages if f"installed {package}" not in listing.splitlines()]


if __name__ == "__main__":
    print(*(not_installed(OWN_PACKAGES[sys.argv[1]]) if sys.argv[1:] else missing()))
