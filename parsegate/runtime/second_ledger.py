"""Keeps a change of the working directory from giving an API key a second ledger.

Each data directory records the fingerprints of the keys that it has used, and a note in the home directory lists those
directories. So a directory that is moved keeps its keys, and one that is deleted no longer counts.
"""

import json
import os
import shlex
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Final, TextIO

from domain.config.sources import MADE_BY_DEFAULT_FILE, USED_KEYS_FILE
from domain.errors import BadSetting
from domain.settings import Settings
from parsegate.runtime.data_folder import read_line
from parsegate.runtime.home_notes import locked_note, open_private

NOTE_FILE: Final = "data-directories"
"""One of the `home_notes`. Each line is a path, as a JSON string."""


class SecondLedger(BadSetting):
    """A data directory that Parsegate made by default was about to use the API key of another one."""


def check_key_use(settings: Settings) -> None:
    """Raise `SecondLedger` if this data directory may not use the API key. It writes nothing."""
    if (other := _read_other_ledger(settings)) is not None:
        raise _refusal(settings, other)


def record_key_use(settings: Settings) -> None:
    """`check_key_use`, and record the use. Of two new directories that start at once, only one passes."""
    if (fingerprint := _fingerprint(settings)) is None:
        return
    folder = settings.data_dir.resolve()
    with locked_note(NOTE_FILE, may_write=True) as note:
        folders = _read_folders(note)
        if (other := _find_other_ledger(settings, fingerprint, folders)) is not None:
            raise _refusal(settings, other)
        if not _has_used(folder, fingerprint):
            with suppress(OSError), open(folder / USED_KEYS_FILE, "a", opener=open_private) as used:
                print(fingerprint, file=used)
        if note is not None and folder not in folders:
            with suppress(OSError):
                os.write(note.fileno(), f"{json.dumps(str(folder))}\n".encode())


def list_data_directories() -> list[Path]:
    """The user's data directories that have used an API key, and so may have jobs for the provider."""
    with locked_note(NOTE_FILE, may_write=False) as note:
        return list(dict.fromkeys(_read_folders(note)))


def _fingerprint(settings: Settings) -> str | None:
    """None without a key, or if the ledger is not in the data directory."""
    if settings.api_key is None or settings.database_url is not None:
        return None
    return sha256(b"parsegate used key:" + os.fsencode(settings.api_key.get_secret_value())).hexdigest()


def _read_other_ledger(settings: Settings) -> Path | None:
    if (fingerprint := _fingerprint(settings)) is None:
        return None
    with locked_note(NOTE_FILE, may_write=False) as note:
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
        "its own, and pay for the same pages again. To share that one:\n"
        f"  {_export(other)}\n"
        "Or, to keep this one apart:\n"
        f"  {_export(settings.data_dir.resolve())}"
    )


def _export(folder: Path) -> str:
    return f"export PARSEGATE_DATA_DIR={shlex.quote(str(folder))}"


def _has_used(folder: Path, fingerprint: str) -> bool:
    return fingerprint in (read_line(folder / USED_KEYS_FILE) or "")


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
