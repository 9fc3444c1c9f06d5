"""The database: SQLite embedded, PostgreSQL distributed, the same models on both.

Peewee binds models to a database once for each process, through `database`; `open_database` says which.
"""

from __future__ import annotations

import contextlib
import sqlite3
import threading
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote, urlsplit

from peewee import (
    Database,
    DatabaseError,
    DatabaseProxy,
    Field,
    InterfaceError,
    Model,
    OperationalError,
    PeeweeException,
)

from domain.clock import boot_seconds, format_utc, parse_utc
from domain.config.servers import classify_database_error
from domain.errors import StoreRefused, StoreUnavailable
from models.db.engines import EmbeddedDatabase, ServerDatabase

database: Final = DatabaseProxy()
"""Peewee's one binding of models to a database; set by `open_database`."""

CONNECT_TIMEOUT_S: Final = 5
IDLE_TRANSACTION_S: Final = 11
"""How long a session may do nothing in a transaction before PostgreSQL ends it. A process that is frozen, or whose host
is gone without a word, would hold up all others with its locks for hours. Only our store is ever waited for in one."""
LOCK_WAIT_S: Final = 5
"""How long PostgreSQL lets anybody wait for a lock; for a row twice, first for the turn and then for its holder. Below
half of `STANDSTILL_S`: else what one thread of a frozen process leaves would go to its next one, and so on through all.
Who waits may have locks itself, and keep them: such a process holds up others for two waits and one standstill."""
_SESSION: Final = {
    "timezone": "UTC",
    "idle_in_transaction_session_timeout": f"{IDLE_TRANSACTION_S}s",
    "lock_timeout": f"{LOCK_WAIT_S}s",
    # What is about to be paid is on the disk first, whatever the server's own default is.
    "synchronous_commit": "on",
}
_KEEPALIVE: Final[Mapping[str, Any]] = {
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
    "tcp_user_timeout": 25_000,
}
"""A server whose host is gone without a word is noticed within 25 seconds, and not after two hours (libpq, 34.1.2)."""
CLOCK_REFRESH_S: Final = 30.0
_UNAVAILABLE_CODES: Final = ("08", "25006", "53", "57P")
"""PostgreSQL's codes for: no connection, read only, out of resources, shutting down or starting up."""
_LIMIT_EXCEEDED: Final = "54"
_NOT_SQLITE: Final = "file is not a database"


class Base(Model):
    """Every table's base."""

    class Meta:
        database = database
        legacy_table_names = False


class _Utc:
    """An aware UTC datetime: TIMESTAMPTZ on PostgreSQL, RFC 3339 text with microseconds on SQLite (it sorts)."""

    field_type = "TIMESTAMPTZ"

    def db_value(self, value: Any) -> Any:
        return format_utc(value) if isinstance(value, datetime) else value

    def python_value(self, value: Any) -> Any:
        if isinstance(value, datetime):
            return value.astimezone(UTC)
        return parse_utc(value) if isinstance(value, str) else value


if TYPE_CHECKING:
    _Moment = Field[datetime]
    _MaybeMoment = Field[datetime | None]
else:
    # Peewee's fields are generic in its stubs only.
    _Moment = _MaybeMoment = Field


class UtcField(_Utc, _Moment):
    """A moment."""


class OptionalUtcField(_Utc, _MaybeMoment):
    """A moment, or NULL."""

    def __init__(self) -> None:
        super().__init__(null=True)


def open_database(url: str) -> Database:
    """Bind the models to the database at `url`. Nothing is connected before the first query.

    Args:
        url: ``sqlite:///relative.db``, ``sqlite:////absolute.db`` or ``postgresql://user:password@host:port/name``; the
            settings let no other one pass.
    """
    parts = urlsplit(url)
    opened: Database
    if parts.scheme == "sqlite":
        path = unquote(parts.path)[1:]
        Path(path).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        opened = EmbeddedDatabase(path)
    else:
        opened = ServerDatabase(
            "postgresql://" + url.split("://", 1)[1],
            prefer_psycopg3=True,
            connect_timeout=CONNECT_TIMEOUT_S,
            **_KEEPALIVE,
            options=" ".join(f"-c {name}={value}" for name, value in _SESSION.items()),
            application_name="parsegate",
        )
    database.initialize(opened)
    return opened


def is_postgres() -> bool:
    """True if the models are bound to PostgreSQL."""
    return isinstance(database.obj, ServerDatabase)


@contextlib.contextmanager
def allow_long_idle() -> Iterator[None]:
    """In a transaction: around what may take longer than `STANDSTILL_S`. Hold no lock that everybody needs."""
    has_timeout = is_postgres() and database.transaction_depth()
    if has_timeout:
        database.execute_sql("SET LOCAL idle_in_transaction_session_timeout = '1h'")
    yield
    if has_timeout:
        database.execute_sql("SET LOCAL idle_in_transaction_session_timeout TO DEFAULT")


@contextlib.contextmanager
def without_plan_cache() -> Iterator[None]:
    """Around queries whose best plan depends on their values: PostgreSQL keeps none for them. Use it in `reading`."""
    if not is_postgres():
        yield
        return
    connection = database.connection()
    threshold, connection.prepare_threshold = connection.prepare_threshold, None
    try:
        yield
    finally:
        connection.prepare_threshold = threshold


def is_unavailable(error: PeeweeException) -> bool:
    """True if the database could not be used, rather than refusing what was asked of it.

    A PostgreSQL that was demoted, or is in recovery after a failover, answers, but lets nothing be written: that is an
    `InternalError`, with a code (https://www.postgresql.org/docs/current/errcodes-appendix.html).
    """
    code = getattr(getattr(error, "orig", None), "sqlstate", None) or ""
    if isinstance(error, OperationalError | InterfaceError):
        # psycopg counts what is too large for PostgreSQL's own limits among these.
        return not code.startswith(_LIMIT_EXCEEDED)
    return _NOT_SQLITE in str(error) or code.startswith(_UNAVAILABLE_CODES)


@contextlib.contextmanager
def reading() -> Iterator[None]:
    """Around queries that change nothing.

    Raises:
        StoreUnavailable: the database is away; this thread's connection is closed, so that the next use reconnects.
        StoreRefused: it refuses us (password, name, rights).
    """
    try:
        yield
    except (DatabaseError, InterfaceError) as error:
        if not is_unavailable(error):
            raise
        close_connection()
        if _NOT_SQLITE in str(error):
            path = database.obj.database
            raise StoreRefused(
                f"{path} is not an SQLite database. Move it, or set PARSEGATE_DATABASE_URL to another file."
            ) from error
        raise classify_database_error(str(error) or type(error).__name__) from error
    except StoreUnavailable:
        close_connection()
        raise


class _TransactionState(threading.local):
    """What this thread does once its transaction is committed."""

    def __init__(self) -> None:
        self.actions: list[Callable[[], object]] = []
        self.depth = 0
        self.is_broken = False
        """A part of the open transaction failed: it must not be committed."""


_state: Final = _TransactionState()


def after_commit(action: Callable[[], object]) -> None:
    """Do something once the transaction that is open is committed, or at once if none is; never if it is rolled back.

    So that no call over the network is made inside a transaction, and none about what did not happen.
    """
    if _state.depth:
        _state.actions.append(action)
    else:
        action()


@contextlib.contextmanager
def _collecting() -> Iterator[None]:
    start = len(_state.actions)
    _state.depth += 1
    committed = False
    try:
        yield
        committed = True
    finally:
        _state.depth -= 1
        if not committed:
            del _state.actions[start:]
    if not _state.depth:
        actions, _state.actions = _state.actions, []
        for action in actions:
            action()


@contextlib.contextmanager
def transaction() -> Iterator[None]:
    """All of it is committed at the end, or nothing; then `after_commit` has its turn. `BEGIN IMMEDIATE` on SQLite.

    Inside another one it is a part of that one, and if it fails, so does the whole; see `savepoint`.

    Raises:
        StoreUnavailable: the database is away; nothing was committed, or, if it went away during the commit, all of it
            may have been: what runs again must find out by compare-and-set.
    """
    if database.transaction_depth():
        with _nested():
            yield
        return
    with _collecting(), contextlib.ExitStack() as stack:
        stack.enter_context(reading())
        writer = getattr(database.obj, "writer", None)
        if writer is not None:
            stack.enter_context(writer)
        _begin(stack)
        _state.is_broken = False
        yield
        if _state.is_broken:
            raise RuntimeError("Cannot commit a transaction after a nested part of it failed.")


@contextlib.contextmanager
def writing() -> Iterator[None]:
    """Around one statement that writes: without BEGIN and COMMIT it is a transaction of its own.

    Inside another one it is a part of that one, as in `transaction`.

    Raises:
        StoreUnavailable: the database is away; the change may have been made, or not.
    """
    if database.transaction_depth():
        with _nested():
            yield
        return
    with contextlib.ExitStack() as stack:
        stack.enter_context(reading())
        writer = getattr(database.obj, "writer", None)
        if writer is not None:
            stack.enter_context(writer)
        yield


@contextlib.contextmanager
def savepoint() -> Iterator[None]:
    """A part of the open transaction that may fail alone: then it is undone, and the rest can go on."""
    was_broken, is_rolled_back = _state.is_broken, True
    try:
        with _collecting(), database.savepoint():
            yield
        is_rolled_back = False
    finally:
        if is_rolled_back:
            _state.is_broken = was_broken


@contextlib.contextmanager
def _nested() -> Iterator[None]:
    is_broken = True
    try:
        with _collecting():
            yield
        is_broken = _state.is_broken
    finally:
        _state.is_broken = is_broken


def _begin(stack: contextlib.ExitStack) -> None:
    try:
        stack.enter_context(database.atomic())
    except (DatabaseError, InterfaceError) as error:
        if database.transaction_depth() or not is_postgres() or not is_unavailable(error):
            raise
        # The server was restarted since this connection was last used; nothing was done on it yet.
        close_connection()
        stack.enter_context(database.atomic())


def close_connection() -> None:
    """Close this thread's connection, if it has one."""
    with contextlib.suppress(OperationalError, InterfaceError, sqlite3.Error):
        if not database.is_closed():
            database.close()


def server_now() -> datetime:
    """The database's own time, so that hosts with skewed clocks agree; on SQLite this host's.

    Raises:
        StoreUnavailable: the database is away.
    """
    if not is_postgres():
        return datetime.now(UTC)
    with reading():
        moment: datetime = database.run_sql("SELECT clock_timestamp()").fetchone()[0]
    return moment.astimezone(UTC)


def server_version() -> str:
    """The database's own version, such as ``15.4``.

    Raises:
        StoreUnavailable: the database is away.
    """
    query = "SHOW server_version" if is_postgres() else "SELECT sqlite_version()"
    with reading():
        version: str = database.execute_sql(query).fetchone()[0]
    return version.partition(" ")[0]


class DatabaseClock:
    """The database's time, asked for now and then and counted on in between.

    Args:
        monotonic: seconds on a clock that never goes back, and goes on while the host sleeps.
    """

    def __init__(self, monotonic: Callable[[], float] = boot_seconds) -> None:
        self._monotonic = monotonic
        self._reference: tuple[float, datetime] | None = None

    def __call__(self) -> datetime:
        """Now, as an aware UTC datetime; the database is asked if it was not for half a minute.

        Raises:
            StoreUnavailable: the database is away, and was never asked before.
        """
        stale = self._reference is None or self._monotonic() - self._reference[0] >= CLOCK_REFRESH_S
        # Not inside a transaction: a failure there would undo it.
        if stale and not database.transaction_depth():
            self.refresh()
        return self.cached()

    def cached(self) -> datetime:
        """Now, without asking the database: for an event loop, which must not wait.

        Raises:
            StoreUnavailable: the database was never asked.
        """
        if self._reference is None:
            raise StoreUnavailable("The current time has not been read from the database yet.")
        return self._reference[1] + timedelta(seconds=self._monotonic() - self._reference[0])

    def refresh(self) -> None:
        """Ask the database; while it is away, what is known goes on.

        Raises:
            StoreUnavailable: the database is away, and was never asked before.
        """
        try:
            self._reference = (self._monotonic(), server_now())
        except StoreUnavailable:
            if self._reference is None:
                raise
