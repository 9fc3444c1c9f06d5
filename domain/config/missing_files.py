"""Tells a missing file from one that cannot be examined. `Path.exists` is false for both."""

from pathlib import Path


def is_missing(path: Path) -> bool:
    """Whether there is certainly nothing at a path. After any other error it is false, so that using it fails."""
    try:
        path.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False
