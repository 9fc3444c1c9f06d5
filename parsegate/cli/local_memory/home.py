"""The home directory's log, through which a user's data directories and output folders know of each other's files."""

import json
import os
import re
import sqlite3
from collections.abc import Collection
from contextlib import closing
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from domain.config.missing_files import is_missing
from domain.errors import StoreUnavailable
from parsegate.cli.local_memory.log import SCHEMA, LocalLog, Mark, path_key
from parsegate.runtime.home_notes import find_notes_folder, locked_note, open_private

DATABASE: Final = "local.db"
EARLIER_LIST: Final = "local-files"
"""Version 0.15.0 wrote the hash of each chosen or tagged file on a line of this, without a time."""
LOCK_TIMEOUT_S: Final = 60
_SCHEMA: Final = f"BEGIN IMMEDIATE; {SCHEMA} CREATE TABLE IF NOT EXISTS output_folders (key TEXT PRIMARY KEY); COMMIT;"
_SHA256: Final = re.compile(r"[0-9a-f]{64}")


class HomeLog(LocalLog):
    """A home directory that is missing, or cannot be entered or written, stops nothing.

    A log that exists but cannot be read raises `StoreUnavailable`, because a run without it could upload its files.

    Attributes:
        has_failed_to_write: something that this command saved is not in the log.
    """

    def __init__(self) -> None:
        super().__init__(self._select, self._change)
        self.has_failed_to_write = False
        folder = find_notes_folder()
        self._path = None if folder is None else folder / DATABASE

    def marks(self, keys: Collection[str]) -> dict[str, Mark]:
        listed = dict.fromkeys(self._earlier_hashes.intersection(keys), Mark(is_on=True, time_ns=0))
        return listed | super().marks(keys)

    def chosen_contents(self) -> set[str]:
        marks = self.marks(self._earlier_hashes)
        return super().chosen_contents() | {content for content, mark in marks.items() if mark.is_on}

    def output_folders(self) -> list[Path]:
        """The output folders that have recorded a place, and so must learn of its end."""
        return [Path(json.loads(key)) for (key,) in self._select("SELECT key FROM output_folders")]

    def add_output_folder(self, folder: Path) -> None:
        self._change("INSERT OR IGNORE INTO output_folders VALUES (?)", path_key(str(folder)))

    @cached_property
    def _earlier_hashes(self) -> set[str]:
        with locked_note(EARLIER_LIST, may_write=False) as note:
            return set() if note is None else set(filter(_SHA256.fullmatch, note.read().split()))

    def _select(self, statement: str, *values: object) -> list[Any]:
        if self._path is None or not self._path.parent.is_dir() or is_missing(self._path):
            return []
        try:
            with closing(sqlite3.connect(self._path, timeout=LOCK_TIMEOUT_S)) as database:
                has_tables = database.execute("SELECT 1 FROM sqlite_master").fetchall()
                return database.execute(statement, values).fetchall() if has_tables else []
        except sqlite3.Error as error:
            raise StoreUnavailable(
                f"Cannot read {self._path}, which lists the files that stay local: {error}. "
                "Give your account access to it and its folder, or restore it if it is damaged. "
                "If you remove it instead, only your output folders and servers still know of those files."
            ) from error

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
        return []
