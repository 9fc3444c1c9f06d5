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
from typing import Final, Literal, TextIO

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
    """Raise `SecondLedger` if this data directory may not use the API key. It writes nothing."""
    if (other := _read_other_ledger(settings)) is not None:
        raise _refusal(settings, other)


def describe_local_reach(settings: Settings) -> str | None:
    """The warning for a local run whose choices the API key's data directory would not know."""
    if (other := _read_other_ledger(settings)) is None:
        return None
    return (
        f"warning: Local mode and the tag local-only are remembered only in {settings.data_dir.resolve()}. This API "
        f"key is used with the data directory {other}, and a run there would upload these files. To keep them local "
        f"there too, repeat this command, with a new folder for any -o, after: {_export(other)}"
    )


def record_key_use(settings: Settings) -> None:
    """`check_key_use`, and record the use. Of two new directories that start at once, only one passes."""
    if (fingerprint := _fingerprint(settings)) is None:
        return
    folder = settings.data_dir.resolve()
    with _locked_note(may_create=True) as note:
        folders = _read_folders(note)
        if (other := _find_other_ledger(settings, fingerprint, folders)) is not None:
            raise _refusal(settings, other)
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


def _read_other_ledger(settings: Settings) -> Path | None:
    if (fingerprint := _fingerprint(settings)) is None:
        return None
    with _locked_note(may_create=False) as note:
        return _find_other_ledger(settings, fingerprint, _read_folders(note))


def _find_other_ledger(settings: Settings, fingerprint: str, folders: list[Path]) -> Path | None:
    """Return the directory that has used the key, if this one was or will be made by default, and has not."""
    own = settings.data_dir.resolve()
    is_by_default = os.path.exists(own / MADE_BY_DEFAULT_FILE) or not os.path.exists(own)
    if settings.data_dir_is_set or not is_by_default or _has_used(own, fingerprint):
        return None
    return next((folder for folder in folders if _has_used(folder, fingerprint)), None)


def _refusal(settings: Settings, other: Path) -> SecondLedger:
    return SecondLedger(
        f"This API key is already used with the data directory {other}. A second one here would have a budget of "
        "its own, pay for the same pages again, and not know which files must stay local. To share that one:\n"
        f"  {_export(other)}\n"
        "Or, to keep this one apart:\n"
        f"  {_export(settings.data_dir.resolve())}"
    )


def _export(folder: Path) -> str:
    return f"export PARSEGATE_DATA_DIR={shlex.quote(str(folder))}"


def _has_used(folder: Path, fingerprint: str) -> bool:
    return fingerprint in (read_line(folder / USED_KEYS_FILE) or "")


@contextmanager
def _locked_note(*, may_create: bool) -> Iterator[TextIO | None]:
    """Yield the note, open for reading and writing. Yield None if it is missing or cannot be written."""
    with ExitStack() as stack:
        note = None
        if (path := _note_path()) is not None:
            with suppress(OSError):
                if may_create:
                    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                mode: Literal["a+", "r+"] = "a+" if may_create else "r+"
                note = stack.enter_context(open(path, mode, errors="replace", opener=_open_private))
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
