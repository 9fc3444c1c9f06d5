"""Stops the command on Windows, before the import of a Unix module fails. Standard library only."""

import sys
from importlib.util import find_spec


def exit_on_windows() -> None:
    """Exit with one sentence that points to WSL, unless this is a Unix system."""
    has_unix_modules = all(map(find_spec, ["fcntl", "resource"]))
    if sys.platform == "win32" or not has_unix_modules:
        sys.exit("parsegate: This command does not run on Windows itself, so please install and run it in WSL.")
