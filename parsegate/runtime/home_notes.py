"""The files in the home directory through which one user's data directories know of each other.

A home directory that is missing or cannot be written stops nothing.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, Literal, TextIO

from domain.config.home_paths import find_home

FOLDER: Final = "parsegate"
"""Below `XDG_STATE_HOME`, or ``~/.local/state``."""


@contextmanager
def locked_note(name: str, *, may_write: bool) -> Iterator[TextIO | None]:
    """Yield one of the files, or None if it cannot be opened. With `may_write`, it is created, and is appended to."""
    with ExitStack() as stack:
        note = None
        if (folder := find_notes_folder()) is not None:
            with suppress(OSError):
                if may_write:
                    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                mode: Literal["a+", "r"] = "a+" if may_write else "r"
                note = stack.enter_context(open(folder / name, mode, errors="replace", opener=open_private))
                fcntl.flock(note, fcntl.LOCK_EX if may_write else fcntl.LOCK_SH)
        yield note


def find_notes_folder() -> Path | None:
    """None if there is no home directory."""
    state = Path(os.environ.get("XDG_STATE_HOME", ""))
    if state.is_absolute():
        return state / FOLDER
    home = find_home(os.environ)
    return None if home is None else home / ".local/state" / FOLDER


def open_private(path: str, flags: int) -> int:
    """An `opener` for a file that only its owner may read."""
    return os.open(path, flags, 0o600)
