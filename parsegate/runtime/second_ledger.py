"""Keeps a change of the working directory from giving an API key a second ledger.

Each data directory records the fingerprints of the keys that it has used, and a note in the home directory lists those
directories. So a directory that is moved keeps its keys, and one that is deleted no longer counts.
"""

from __future__ import annotations

import fcntl
import json
import os
import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import Final, TextIO

from domain.config.home_paths import find_home
from domain.config.sources import MADE_BY_DEFAULT_FILE, USED_KEYS_FILE
from domain.errors import BadSetting
from domain.settings import Settings
from parsegate.runtime.data_folder import read_line

NOTE_FILE: Final = "parsegate/data-directories"
"""Below `XDG_STATE_HOME`, or ``~/.local/state``. Each line is a path, as a JSON string."""


class SecondLedger(BadSetting):
    """A data directory that Parsegate made by default was about to use the API key of another one."""


def check_key_use(settings: Settings) -> None:
    """Raise `SecondLedger` if this data directory may not use the API key."""
    if (fingerprint := _fingerprint(settings)) is not None:
        with _locked_note() as note:
            _refuse_second_ledger(settings, fingerprint, _read_folders(note))


def record_key_use(settings: Settings) -> None:
    """`check_key_use`, and record the use. Of two new directories that start at once, only one passes."""
    if (fingerprint := _fingerprint(settings)) is None:
        return
    folder = settings.data_dir.resolve()
    with _locked_note() as note:
        folders = _read_folders(note)
        _refuse_second_ledger(settings, fingerprint, folders)
        if not _has_used(folder, fingerprint):
            with suppress(OSError), open(folder / USED_KEYS_FILE, "a", opener=_open_private) as used:
                print(fingerprint, file=used)
        if note is not None and folder not in folders:
            with suppress(OSError):
                os.write(note.fileno(), f"{json.dumps(str(folder))}\n".encode())


def _fingerprint(settings: Settings) -> str | None:
    """None without a key, or if the ledger is not in the data directory."""
    if settings.api_key is None or settings.database_url is not None:
        return None
    return sha256(b"parsegate used key:" + os.fsencode(settings.api_key.get_secret_value())).hexdigest()


def _refuse_second_ledger(settings: Settings, fingerprint: str, folders: list[Path]) -> None:
    own = settings.data_dir.resolve()
    is_by_default = not settings.data_dir_is_set and os.path.exists(own / MADE_BY_DEFAULT_FILE)
    if not is_by_default or _has_used(own, fingerprint):
        return
    other = next((folder for folder in folders if _has_used(folder, fingerprint)), None)
    if other is not None:
        raise SecondLedger(
            f"This API key is already used with the data directory {other}. A second one here would have a budget of "
            "its own, pay for the same pages again, and not know which files must stay local. Set one of these:\n"
            f"  PARSEGATE_DATA_DIR={shlex.quote(str(other))}  # to share that one\n"
            f"  PARSEGATE_DATA_DIR={shlex.quote(str(own))}  # to keep this one apart"
        )


def _has_used(folder: Path, fingerprint: str) -> bool:
    return fingerprint in (read_line(folder / USED_KEYS_FILE) or "")


@contextmanager
def _locked_note() -> Iterator[TextIO | None]:
    """Yield the note, open for reading and appending. Yield None if it cannot be written."""
    with ExitStack() as stack:
        note = None
        if (path := _note_path()) is not None:
            with suppress(OSError):
                path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                note = stack.enter_context(open(path, "a+", errors="replace", opener=_open_private))
                fcntl.flock(note, fcntl.LOCK_EX)
        yield note


def _note_path() -> Path | None:
    state = Path(os.environ.get("XDG_STATE_HOME", ""))
    if state.is_absolute():
        return state / NOTE_FILE
    home = find_home(os.environ)
    return None if home is None else home / ".local/state" / NOTE_FILE


def _read_folders(note: TextIO | None) -> list[Path]:
    """Return the listed directories, oldest first. A damaged line is left out."""
    if note is None:
        return []
    note.seek(0)
    folders = []
    for line in note:
        with suppress(ValueError, TypeError):
            folders.append(Path(json.loads(line)))
    return folders


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)
