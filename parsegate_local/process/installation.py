"""Notices that Parsegate's files were replaced under this process.

A child loads the installed files, and its answers then no longer mean what this process takes them for. Routing would
take such a child's failure for a hard document, and upload it.
"""

import re
import subprocess
import sys
import threading
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

from domain.errors import RestartNeeded

_CHILD_PACKAGES: Final = ("domain", "parsegate_local")
_VERSION_SOURCE: Final = Path(__file__).parents[2] / "domain" / "job" / "local_version.py"
"""It is read as text, because an import gives what was loaded."""
_VERSION_LINE: Final = re.compile(rb"^LOCAL_VERSION\b[^=\n]*= *(\d+)", re.MULTILINE)
_PRINT_MISSING_MODULE: Final = "try: import parsegate_local.child\nexcept ImportError as error: print(error.name)"

has_refused: Final = threading.Event()
"""Set once this process has raised `RestartNeeded`."""


def _installed_version() -> bytes | None:
    """None if the source is missing, as halfway through an upgrade."""
    try:
        found = _VERSION_LINE.search(_VERSION_SOURCE.read_bytes())
    except FileNotFoundError, NotADirectoryError:
        return None
    return None if found is None else found[1]


_LOADED_VERSION: Final = _installed_version()


def check_version() -> None:
    """Raise `RestartNeeded` if the installed parser's version is not the one that this process has loaded."""
    if _installed_version() != _LOADED_VERSION:
        refuse()


def check_imports(environment: Mapping[str, str], timeout_s: float) -> None:
    """Raise `RestartNeeded` if a child cannot start for want of one of Parsegate's modules."""
    command = [sys.executable, "-P", "-c", _PRINT_MISSING_MODULE]
    with suppress(subprocess.TimeoutExpired):
        probe = subprocess.run(command, env=environment, capture_output=True, timeout=timeout_s, check=False)  # noqa: S603
        if is_own_module(probe.stdout.decode(errors="replace").strip()):
            refuse()


def is_own_module(name: str | None) -> bool:
    """Whether `ImportError.name` is one of Parsegate's modules, and not a library's."""
    return (name or "").partition(".")[0] in _CHILD_PACKAGES


def refuse() -> NoReturn:
    """Raise `RestartNeeded`, and remember that."""
    has_refused.set()
    raise RestartNeeded
