"""Peewee's SQLite and PostgreSQL databases, tuned for Parsegate."""

from __future__ import annotations

import contextlib
import os
import re
import threading
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

from peewee import PostgresqlDatabase, SqliteDatabase
from psycopg import RawCursor

from models.db.pooler import PooledSession, Pooler, configure
from models.db.session_settings import parse_server_url

BUSY_TIMEOUT_S: Final = 30
COMPILED_STATEMENTS: Final = 512
"""SQLite's statement cache per connection. A worker uses more than Python's default of 128."""
_CONNECTION_DEFAULTS: Final[Mapping[str, Any]] = {
    "application_name": "parsegate",
    "connect_timeout": 5,
    # These detect a vanished server within 25 seconds instead of two hours (libpq manual, 34.1.2).
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
    "tcp_user_timeout": 25_000,
}


class EmbeddedDatabase(SqliteDatabase):
    """SQLite with a per-process writer lock. SQLite's own busy handler can starve a thread for a second."""

    def __init__(self, path: str) -> None:
        pragmas = {"journal_mode": "wal", "synchronous": "full", "foreign_keys": 1}
        super().__init__(
            path, pragmas=pragmas, timeout=BUSY_TIMEOUT_S, lock_type="IMMEDIATE", cached_statements=COMPILED_STATEMENTS
        )
        self.writer = threading.RLock()

    def connect(self, reuse_if_open: bool = False) -> bool:
        """Connect, creating a missing file with mode 0600."""
        # The -wal and -shm files inherit this file's mode. Never open an existing file here: closing it would drop the
        # POSIX locks of this process's other connections, and the next process to exit would then delete the log
        # (sqlite.org/howtocorrupt).
        with contextlib.suppress(OSError):
            os.close(os.open(self.database, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600))
        return super().connect(reuse_if_open)

    def run_sql(self, sql: str, parameters: Sequence[Any] = ()) -> Any:
        """See `ServerDatabase.run_sql`."""
        return self.execute_sql(sql, parameters)  # type: ignore[no-untyped-call]


class _CachedCursor(threading.local):
    connection: Any = None
    cursor: Any = None
    raw_cursor: Any = None


class ServerDatabase(PostgresqlDatabase):
    """PostgreSQL with one cached cursor per connection: creating a cursor takes a third of a short statement's time.

    Attributes:
        settings: what every statement runs with. They are not sent as start-up options, which poolers reject or drop.
        pooler: set once a connection has turned out to lead through a pooler.
    """

    def __init__(self, url: str) -> None:
        self._cached = _CachedCursor()
        self.pooler: Pooler | None = None
        url, self.settings, options = parse_server_url(url)
        defaults = {name: value for name, value in _CONNECTION_DEFAULTS.items() if not re.search(f"[?&]{name}=", url)}
        super().__init__(url, prefer_psycopg3=True, options=options, **defaults)

    def _connect(self) -> Any:
        if self.pooler is None:
            connect = super()._connect  # type: ignore[misc]
            connection = connect()
            self.server_version = connection.info.server_version
            if configure(connection, self.settings):
                return connection
            self.pooler = Pooler(connect, self.settings, connection)
        return PooledSession(self.pooler)

    def cursor(self, named_cursor: str | None = None, *, fresh: bool = False, raw: bool = False) -> Any:
        """Return the connection's cached cursor, or a new one if `fresh`. A `raw` one takes `$1` for placeholders."""
        connection, cached = self.connection(), self._cached  # type: ignore[no-untyped-call]
        if fresh:
            return connection.cursor()
        if cached.connection is not connection:
            cached.connection, cached.cursor, cached.raw_cursor = connection, connection.cursor(), None
        if raw and cached.raw_cursor is None:
            cached.raw_cursor = RawCursor(connection)
        return cached.raw_cursor if raw else cached.cursor

    def execute_sql(self, sql: str, params: Any = None) -> Any:
        """Execute on a new cursor: Peewee reads rows lazily and may run other statements in between."""
        return self._execute_cursor(sql, params, fresh=True)  # type: ignore[attr-defined]

    def run_sql(self, sql: str, parameters: Sequence[Any] = ()) -> Any:
        """Execute on the cached cursor and return it. Fetch the rows before running the next statement."""
        return self._execute_cursor(sql, parameters)  # type: ignore[attr-defined]

    def run_long_sql(self, sql: str, parameters: Sequence[Any]) -> Any:
        """Like `run_sql`, for SQL that is too long for psycopg's cache of placeholders and has no `%` but `%s`."""
        if isinstance(self.connection(), PooledSession):  # type: ignore[no-untyped-call]
            return self.run_sql(sql, parameters)
        return self._execute_cursor(_numbered(sql), parameters, raw=True)  # type: ignore[attr-defined]


@lru_cache(maxsize=COMPILED_STATEMENTS)
def _numbered(sql: str) -> str:
    first, *pieces = sql.split("%s")
    return first + "".join(f"${number}{piece}" for number, piece in enumerate(pieces, 1))
