"""The data directory of an embedded installation: its secret key, admin token, lock and URL."""

import contextlib
import fcntl
import os
import re
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, TextIO

from pydantic import SecretStr

from domain.config.missing_files import is_missing
from domain.config.sources import LOCK_FILE, SECRET_KEY_FILE, moved_note
from domain.config.trial_locations import sqlite_path
from domain.errors import BadSetting, StoreUnavailable
from domain.settings import Settings
from models.db.default_database import has_database
from models.db.moved_advice import MOVED_ADVICE
from models.storage.data_directory import DATABASE_FILES, INTERNAL_NAMES

OFFLINE_MARK: Final = " (for --mode local only)"
"""Follows the URL in the lock file if the server was started without the API key, for a local run."""


def is_internal(path: Path, data_dir: Path) -> bool:
    """Whether an absolute path is, or is below, something that Parsegate keeps in this or another data directory."""
    return any(
        (part.name in INTERNAL_NAMES or part.name.startswith(DATABASE_FILES))
        and (part.parent == data_dir or has_database(part.parent))
        for part in (path, *path.parents)
    )


def wait_for_lock(file: TextIO, on_wait: Callable[[], None]) -> None:
    """Lock a file until it is closed. Call `on_wait` first if another process is in the way."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        on_wait()
        fcntl.flock(file, fcntl.LOCK_EX)


def with_secret_key(settings: Settings) -> Settings:
    """Return settings with a secret key: the configured one, or the data directory's, created on first start."""
    if settings.secret_key:
        return settings
    path = settings.data_dir / SECRET_KEY_FILE
    if is_missing(path):
        write_private(path, secrets.token_hex(32))
    keys = tuple(SecretStr(key) for key in read_secret_keys(path))
    return settings.model_copy(update={"secret_key": keys})


def read_secret_keys(path: Path) -> tuple[str, ...]:
    """Read comma-separated keys of 64 hex digits, newest first. Raises `BadSetting` if the file is unusable."""
    try:
        keys = [key.strip().lower() for key in path.read_text().split(",")]
    except OSError as error:
        raise BadSetting(f"Cannot read the secret key {path}: {error.strerror}.") from None
    except UnicodeDecodeError:
        keys = [""]
    if not all(re.fullmatch(r"[0-9a-f]{64}", key) for key in keys):
        raise BadSetting(
            f"The secret key in {path} is invalid. It must be 64 hex digits, or several such keys separated by commas. "
            "Restore it from a backup, or delete it so that 'parsegate up' creates a new one."
        )
    return tuple(keys)


def database_exists(url: str) -> bool:
    """False for a SQLite database whose file does not exist. Raises `BadSetting` if its folder cannot be read."""
    if not url.startswith("sqlite:"):
        return True
    path = sqlite_path(url)
    if is_missing(path):
        return False
    try:
        path.stat()
    except OSError as error:
        raise BadSetting(f"Cannot open the database {path}: {error.strerror}.") from None
    return True


def check_not_moved(url: str) -> None:
    """Raise `BadSetting` for an SQLite database that was removed after an import. A new one would pay again."""
    if database_exists(url):
        return
    note = moved_note(sqlite_path(url))
    if address := read_line(note):
        raise BadSetting(
            f"This folder's data has moved to PostgreSQL at {address}. {MOVED_ADVICE} "
            f"To start a separate, empty installation here, delete {note}."
        )


def check_database_file(url: str) -> None:
    """Raise `BadSetting` for a missing SQLite database, which opening would create."""
    check_not_moved(url)
    if not database_exists(url):
        path = sqlite_path(url)
        raise BadSetting(
            f"No database found at {path}. Run this in the directory where 'parsegate up' runs, set "
            "PARSEGATE_DATA_DIR, or create a database with 'parsegate db migrate'."
        )


def read_line(path: Path) -> str | None:
    """Return a small file's stripped text, or None if it cannot be read."""
    try:
        return path.read_text().strip()
    except OSError, UnicodeDecodeError:
        return None


def is_locked(data_dir: Path) -> bool:
    """Whether an embedded stack runs, or is starting, on the data directory."""
    try:
        with (data_dir / LOCK_FILE).open() as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


@contextlib.contextmanager
def lock_data_dir(data_dir: Path) -> Iterator[TextIO]:
    """Lock the data directory for this process. A URL written to the yielded file is shown to a second process.

    Raises:
        StoreUnavailable: another process holds the lock, or the directory is not writable.
    """
    with contextlib.ExitStack() as stack:
        try:
            data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
            lock_file = stack.enter_context((data_dir / LOCK_FILE).open("a"))
            fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            lock_file.truncate(0)
        except BlockingIOError:
            url = read_line(data_dir / LOCK_FILE)
            message = f"Another Parsegate process is using {data_dir}" + (f" and listening on {url}" if url else "")
            raise StoreUnavailable(f"{message}. Use it, stop it, or set a different PARSEGATE_DATA_DIR.") from None
        except OSError as error:
            raise StoreUnavailable(f"Cannot use the data directory {data_dir}: {error.strerror}.") from error
        yield lock_file


def write_private(path: Path, text: str) -> None:
    """Atomically write a file with mode 0600. Raises `StoreUnavailable` on failure."""
    temporary = path.with_name(f"{path.name}.{secrets.token_hex(4)}.part")
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "w") as file:
            file.write(text + "\n")
        temporary.replace(path)
    except OSError as error:
        raise StoreUnavailable(f"Cannot write {path}: {error.strerror}.") from error
