"""Peewee's two databases, as they are used here."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Sequence
from typing import Any, Final

from peewee import PostgresqlDatabase, SqliteDatabase

BUSY_TIMEOUT_S: Final = 30
COMPILED_STATEMENTS: Final = 512
"""How many a connection to SQLite keeps. Python's 128 are fewer than a worker uses."""


class EmbeddedDatabase(SqliteDatabase):
    """SQLite with one writer at a time in this process: without it a thread was seen starved for a second."""

    def __init__(self, path: str) -> None:
        pragmas = {"journal_mode": "wal", "synchronous": "full", "foreign_keys": 1}
        super().__init__(
            path, pragmas=pragmas, timeout=BUSY_TIMEOUT_S, lock_type="IMMEDIATE", cached_statements=COMPILED_STATEMENTS
        )
        self.writer = threading.RLock()

    def connect(self, reuse_if_open: bool = False) -> bool:
        """Connect; a file that is not there yet is made, for its owner alone."""
        # SQLite gives its other files (-wal, -shm) the rights of this one: nobody else may read documents' names.
        # A file that is there is never opened: closing it would drop the locks of this process's other connections, and
        # the next process that leaves would take itself for the last one and remove the log (sqlite.org/howtocorrupt).
        with contextlib.suppress(OSError):
            os.close(os.open(self.database, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600))
        return super().connect(reuse_if_open)

    def run_sql(self, sql: str, parameters: Sequence[Any] = ()) -> Any:
        """See `ServerDatabase.ask`."""
        return self.execute_sql(sql, parameters)  # type: ignore[no-untyped-call]


class _CachedCursor(threading.local):
    connection: Any = None
    cursor: Any = None


class ServerDatabase(PostgresqlDatabase):
    """PostgreSQL. Each connection keeps a cursor: to make one takes a third of a short statement's time."""

    def __init__(self, url: str, **options: Any) -> None:
        self._cached = _CachedCursor()
        super().__init__(url, **options)

    def cursor(self, named_cursor: str | None = None, *, fresh: bool = False) -> Any:
        """The connection's own, which Peewee begins and ends transactions with, or another one."""
        connection, cached = self.connection(), self._cached  # type: ignore[no-untyped-call]
        if fresh:
            return connection.cursor()
        if cached.connection is not connection:
            cached.connection, cached.cursor = connection, connection.cursor()
        return cached.cursor

    def execute_sql(self, sql: str, params: Any = None) -> Any:
        """Execute on a cursor of its own: Peewee reads it row by row, and may execute others in between."""
        return self._execute_cursor(sql, params, fresh=True)  # type: ignore[attr-defined]

    def run_sql(self, sql: str, parameters: Sequence[Any] = ()) -> Any:
        """Execute a statement whose answer is read before the next one is executed; answers the cursor."""
        return self._execute_cursor(sql, parameters)  # type: ignore[attr-defined]
