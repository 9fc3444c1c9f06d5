"""Peewee's SQLite and PostgreSQL databases, tuned for Parsegate."""

import contextlib
import os
import re
import sqlite3
import threading
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

from peewee import PostgresqlDatabase, SqliteDatabase, SqliteJSONMethods  # type: ignore[attr-defined]
from psycopg import Connection, RawCursor

from domain.errors import Misconfigured
from models.db.encoding import WrongEncoding, check_encoding
from models.db.pooler import PooledSession, Pooler, configure, was_dropped
from models.db.session_settings import SERVER_KEEPALIVES, parse_server_url

MIN_SQLITE_VERSION: Final = (3, 37)
"""Ubuntu 22.04's, and the oldest that was tested. The ledger's `RETURNING` needs 3.35."""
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


class _WholeJsonValues(SqliteJSONMethods):  # type: ignore[misc]
    """Peewee requires SQLite 3.38 for the operators ``->`` and ``->>``, which only a path into a value needs."""

    def __init__(self, database: SqliteDatabase) -> None:
        self.database = database

    def extract(self, field: Any, keys: Sequence[Any]) -> Any:
        if keys:
            raise NotImplementedError("SQLite 3.37 has no JSON operators. Use json_extract.")
        return field

    extract_text = extract


class EmbeddedDatabase(SqliteDatabase):
    """SQLite with a per-process writer lock. SQLite's own busy handler can starve a thread for a second.

    Raises:
        Misconfigured: Python's SQLite is too old.
    """

    json_methods = _WholeJsonValues

    def __init__(self, path: str) -> None:
        check_sqlite_version()
        # On macOS, only `fullfsync` makes the disk write its cache. Other systems ignore it.
        pragmas = {"journal_mode": "wal", "synchronous": "full", "fullfsync": 1, "foreign_keys": 1}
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

    def rollback(self) -> None:
        """Roll back, unless SQLite has done so itself, as on a full disk. A second error would hide the first."""
        if self.connection().in_transaction:  # type: ignore[no-untyped-call]
            super().rollback()

    def run_sql(self, sql: str, parameters: Sequence[Any] = ()) -> Any:
        """Execute SQL and return its cursor, like `ServerDatabase.run_sql`."""
        return self.execute_sql(sql, parameters)  # type: ignore[no-untyped-call]


def check_sqlite_version() -> None:
    """Raise `Misconfigured` if Python's SQLite is too old."""
    if sqlite3.sqlite_version_info < MIN_SQLITE_VERSION:
        needed = ".".join(map(str, MIN_SQLITE_VERSION))
        raise Misconfigured(
            f"Parsegate needs SQLite {needed} or newer, and this Python has {sqlite3.sqlite_version}. "
            "Install Parsegate with a Python that brings its own SQLite, such as uv's or conda-forge's, "
            "or set PARSEGATE_DATABASE_URL to a PostgreSQL database."
        )


class _CachedCursors(threading.local):
    def __init__(self) -> None:
        self.connection: Any = None
        self.cursors: dict[str, Any] = {}


class ServerDatabase(PostgresqlDatabase):
    """PostgreSQL with a cursor for each recurring statement.

    A cursor keeps the converters of its statement's parameters and columns only until it runs another statement.

    Attributes:
        settings: what every statement runs with. They are not sent as start-up options, which poolers reject or drop.
        pooler: set once a connection has turned out to lead through a pooler.
        wrong_encoding: set once a connection has shown that the database's encoding is not UTF8.
    """

    def __init__(self, url: str) -> None:
        self._cached = _CachedCursors()
        self.pooler: Pooler | None = None
        self.wrong_encoding: WrongEncoding | None = None
        url, self.settings, options = parse_server_url(url)
        defaults = {name: value for name, value in _CONNECTION_DEFAULTS.items() if not re.search(f"[?&]{name}=", url)}
        super().__init__(url, prefer_psycopg3=True, options=options, **defaults)

    def _connect(self) -> Any:
        if self.pooler is None:
            connect = super()._connect  # type: ignore[misc]
            connection = connect()
            self.server_version = connection.info.server_version
            self.wrong_encoding = check_encoding(connection)
            if configure(connection, {**SERVER_KEEPALIVES, **self.settings}):
                return connection
            self.pooler = Pooler(connect, self.settings, connection)
        return PooledSession(self.pooler)

    def close_if_stale(self, *, for_writing: bool) -> None:
        """Close this thread's idle connection if its next statement would fail, so that a new one is opened.

        It sends nothing. A read-only connection may date from before a switchover, and lead to the former primary.
        """
        if self.is_closed() or self.in_transaction():
            return
        connection = self.connection()  # type: ignore[no-untyped-call]
        if isinstance(connection, PooledSession):
            return  # The pooler checks each connection that it lends.
        if was_dropped(connection) or (for_writing and _is_read_only(connection)):
            self.close()

    def cursor(self, named_cursor: str | None = None, *, for_sql: str | None = "", raw: bool = False) -> Any:
        """Return the connection's cursor for a statement, or a new one if `for_sql` is None.

        A `raw` one takes `$1` for placeholders.
        """
        connection, cached = self.connection(), self._cached  # type: ignore[no-untyped-call]
        if for_sql is None:
            return connection.cursor()
        if cached.connection is not connection or len(cached.cursors) > COMPILED_STATEMENTS:
            cached.connection, cached.cursors = connection, {}
        if for_sql not in cached.cursors:
            cached.cursors[for_sql] = RawCursor(connection) if raw else connection.cursor()
        return cached.cursors[for_sql]

    def execute_sql(self, sql: str, params: Any = None) -> Any:
        """Execute on a new cursor: Peewee reads rows lazily and may run other statements in between."""
        return self._execute_cursor(sql, params, for_sql=None)  # type: ignore[attr-defined]

    def run_sql(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> Any:
        """Execute SQL that is used again and again, and return its cursor. Fetch the rows before running it again."""
        if isinstance(self.connection(), PooledSession):  # type: ignore[no-untyped-call]
            return self._execute_cursor(sql, parameters)  # type: ignore[attr-defined]
        # psycopg would look for the placeholders of a long statement on every run.
        raw = not isinstance(parameters, Mapping) and "%%" not in sql
        sql = _numbered(sql) if raw else sql
        return self._execute_cursor(sql, parameters, for_sql=sql, raw=raw)  # type: ignore[attr-defined]


def _is_read_only(connection: Connection[Any]) -> bool:
    """Whether the server last reported the session as read-only."""
    reported = map(connection.info.parameter_status, ("in_hot_standby", "default_transaction_read_only"))
    return "on" in reported


@lru_cache(maxsize=COMPILED_STATEMENTS)
def _numbered(sql: str) -> str:
    first, *pieces = sql.split("%s")
    return first + "".join(f"${number}{piece}" for number, piece in enumerate(pieces, 1))
