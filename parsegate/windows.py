"""Stops the command on Windows, before the import of a Unix module fails. Standard library only."""

import sys


def exit_on_windows() -> None:
    """Exit with one sentence that points to WSL, unless this is a Unix system."""
    if sys.platform == "win32" or not _has_unix_modules():
        sys.exit("parsegate: This command does not run on Windows itself, so please install and run it in WSL.")


def _has_unix_modules() -> bool:
    try:
        import fcntl  # noqa: F401, PLC0415
        import resource  # noqa: F401, PLC0415
    except ImportError:
        return False
    return True
