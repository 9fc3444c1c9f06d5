"""The home directory's log, through which a user's data directories and output folders know of each other's files."""

import errno
import json
import os
import re
import sqlite3
from collections.abc import Collection
from contextlib import closing, suppress
from functools import cached_property
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from domain.errors import StoreUnavailable
from parsegate.cli.local_memory.log import SCHEMA, Fact, LocalLog, path_key
from parsegate.runtime.home_notes import find_notes_folder, open_private

DATABASE: Final = "local.db"
EARLIER_LIST: Final = "local-files"
"""Version 0.15.0 wrote the hash of each chosen or tagged file on a line of this, without a time."""
LOCK_TIMEOUT_S: Final = 60
_SCHEMA: Final = f"BEGIN IMMEDIATE; {SCHEMA} CREATE TABLE IF NOT EXISTS output_folders (key TEXT PRIMARY KEY); COMMIT;"
_CLOSED_WAY: Final = {errno.ENOENT, errno.ENOTDIR, errno.EACCES, errno.EPERM, errno.ELOOP, errno.ENAMETOOLONG}
"""This account cannot have written a log there either. A drive's own error, such as ESTALE, says no such thing."""
_SHA256: Final = re.compile(r"[0-9a-f]{64}")


class HomeLog(LocalLog):
    """A home directory that is missing, or cannot be entered or written, stops nothing.

    A log that exists but cannot be read raises `StoreUnavailable`, because a run without it could upload its files.

    Args:
        token: selects the log of the choices that were made with this API token, which bind no other.

    Attributes:
        has_failed_to_write: something that this command saved is not in the log.
    """

    def __init__(self, token: str | None = None) -> None:
        super().__init__(self._select, self._change)
        self.has_failed_to_write = False
        folder = find_notes_folder()
        name = DATABASE if token is None else f"local-{sha256(os.fsencode(token)).hexdigest()[:32]}.db"
        self._path = None if folder is None else folder / name

    def facts(self, keys: Collection[str]) -> dict[str, Fact]:
        listed = dict.fromkeys(self._earlier_hashes.intersection(keys), Fact(is_on=True, time_ns=0))
        return listed | super().facts(keys)

    def chosen_contents(self) -> set[str]:
        facts = self.facts(self._earlier_hashes)
        return super().chosen_contents() | {content for content, fact in facts.items() if fact.is_on}

    def output_folders(self) -> list[Path]:
        """The output folders that have recorded a place, and so must learn of its end."""
        return [Path(json.loads(key)) for (key,) in self._select("SELECT key FROM output_folders")]

    def add_output_folder(self, folder: Path) -> None:
        self._change("INSERT OR IGNORE INTO output_folders VALUES (?)", path_key(str(folder)))

    @cached_property
    def _earlier_hashes(self) -> set[str]:
        if self._path is None or self._path.name != DATABASE:
            return set()
        path = self._path.with_name(EARLIER_LIST)
        try:
            text = path.read_text(errors="replace") if _has_content(path) else ""
        except OSError as error:
            raise _cannot_read(path, error) from error
        return set(filter(_SHA256.fullmatch, text.split()))

    def _select(self, statement: str, *values: object) -> list[Any]:
        if self._path is None:
            return []
        try:
            if not _has_content(self._path):
                return []
            with closing(sqlite3.connect(self._path, timeout=LOCK_TIMEOUT_S)) as database:
                has_tables = database.execute("SELECT 1 FROM sqlite_master").fetchall()
                return database.execute(statement, values).fetchall() if has_tables else []
        except (OSError, sqlite3.Error) as error:
            raise _cannot_read(self._path, error) from error

    def _change(self, statement: str, *values: object) -> list[Any]:
        if self._path is None:
            self.has_failed_to_write = True
            return []
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            os.close(open_private(str(self._path), os.O_CREAT | os.O_WRONLY))
            with closing(sqlite3.connect(self._path, timeout=LOCK_TIMEOUT_S, isolation_level=None)) as database:
                database.executescript(_SCHEMA)
                database.execute(statement, values)
        except OSError, sqlite3.Error:
            self.has_failed_to_write = True
            with suppress(OSError):
                if self._path.stat().st_size == 0:  # On a drive without locks, SQLite cannot even read an empty file.
                    self._path.unlink()
        return []


def _has_content(path: Path) -> bool:
    """False if a file is missing or empty, or the way to its folder is closed. Any other `OSError` is raised."""
    try:
        path.parent.stat()
    except OSError as error:
        if error.errno in _CLOSED_WAY:
            return False
        raise
    try:
        return path.stat().st_size > 0
    except FileNotFoundError, NotADirectoryError:
        return False


def _cannot_read(path: Path, error: OSError | sqlite3.Error) -> StoreUnavailable:
    cause = error.strerror if isinstance(error, OSError) else error
    return StoreUnavailable(
        f"Cannot read {path}, which lists the files that stay local: {cause}. "
        "Give your account access to it and its folder, or restore it if it is damaged. "
        "If you remove it instead, only your output folders and servers still know of those files."
    )
