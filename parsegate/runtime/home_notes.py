"""The files in the home directory through which one user's data directories know of each other.

A home directory that is missing or cannot be written stops nothing.
"""

from __future__ import annotations

import fcntl
import os
import re
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, Literal, TextIO

from domain.config.home_paths import find_home

FOLDER: Final = "parsegate"
"""Below `XDG_STATE_HOME`, or ``~/.local/state``."""
LOCAL_FILES: Final = "local-files"
"""Each line is the SHA-256 of a file for which local mode was chosen, or that was tagged. None is ever removed."""
_SHA256: Final = re.compile(r"[0-9a-f]{64}")


def read_local_files() -> set[str]:
    """Return the listed hashes."""
    with locked_note(LOCAL_FILES, may_write=False) as note:
        return _read_hashes(note)


def add_local_files(hashes: Collection[str]) -> None:
    """Add those of the hashes that the list lacks."""
    if not hashes:
        return
    with suppress(OSError), locked_note(LOCAL_FILES, may_write=True) as note:
        new = sorted(set(hashes) - _read_hashes(note))
        if note is not None and new:
            # The first line break ends a line that a full disk has cut.
            note.write("".join(f"\n{sha256}" for sha256 in new))


def _read_hashes(note: TextIO | None) -> set[str]:
    if note is None:
        return set()
    note.seek(0)
    return set(filter(_SHA256.fullmatch, note.read().split()))


@contextmanager
def locked_note(name: str, *, may_write: bool) -> Iterator[TextIO | None]:
    """Yield one of the files, or None if it cannot be opened. With `may_write`, it is created, and is appended to."""
    with ExitStack() as stack:
        note = None
        if (folder := _find_folder()) is not None:
            with suppress(OSError):
                if may_write:
                    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                mode: Literal["a+", "r"] = "a+" if may_write else "r"
                note = stack.enter_context(open(folder / name, mode, errors="replace", opener=open_private))
                fcntl.flock(note, fcntl.LOCK_EX if may_write else fcntl.LOCK_SH)
        yield note


def _find_folder() -> Path | None:
    state = Path(os.environ.get("XDG_STATE_HOME", ""))
    if state.is_absolute():
        return state / FOLDER
    home = find_home(os.environ)
    return None if home is None else home / ".local/state" / FOLDER


def open_private(path: str, flags: int) -> int:
    """An `opener` for a file that only its owner may read."""
    return os.open(path, flags, 0o600)
