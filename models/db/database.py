"""Connections, transactions and time for SQLite (embedded) and PostgreSQL (distributed)."""

import contextlib
import sqlite3
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple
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
from models.db.encoding import WrongEncoding
from models.db.engines import EmbeddedDatabase, ServerDatabase

database: Final = DatabaseProxy()
"""The database that all models use; set by `open_database`."""


CLOCK_REFRESH_S: Final = 30.0
_UNAVAILABLE_CODES: Final = ("08", "25006", "25P03", "25P04", "53", "57P")
"""SQLSTATE prefixes: connection failure, read-only, a timed-out transaction, out of resources, stopping or starting."""
_LIMIT_EXCEEDED: Final = "54"
_NOT_SQLITE: Final = "file is not a database"


class Base(Model):
    """Base class of all models."""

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
    """A UTC timestamp."""


class OptionalUtcField(_Utc, _MaybeMoment):
    """A nullable UTC timestamp."""

    def __init__(self, *, column_name: str | None = None) -> None:
        super().__init__(null=True, column_name=column_name)


def open_database(url: str) -> Database:
    """Bind the models to a database. The first query connects.

    Args:
        url: ``sqlite:///relative.db``, ``sqlite:////absolute.db`` or ``postgresql://user:password@host:port/name``.
    """
    parts = urlsplit(url)
    opened: Database
    if parts.scheme == "sqlite":
        path = unquote(parts.path)[1:]
        Path(path).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        opened = EmbeddedDatabase(path)
    else:
        opened = ServerDatabase(url)
    database.initialize(opened)
    return opened


def is_postgres() -> bool:
    """True if the models are bound to PostgreSQL."""
    return isinstance(database.obj, ServerDatabase)


def wrong_encoding() -> WrongEncoding | None:
    """What is wrong with the database's encoding, if anything. It is known after the first query."""
    return database.obj.wrong_encoding if is_postgres() else None


class AdvisoryLock(NamedTuple):
    """One of this installation's locks, and whether other transactions may hold it in shared mode too."""

    key: int
    shared: bool = False


def advisory_lock(key: int, *, shared: bool = False) -> None:
    """Take this installation's lock `key` until the transaction ends. On SQLite, writers are serialized anyway."""
    advisory_locks(AdvisoryLock(key, shared))


def advisory_locks(*locks: AdvisoryLock) -> None:
    """Take several locks like `advisory_lock`, in their order and in one round trip."""
    if is_postgres():
        # Advisory locks belong to the database, which may have an installation in each schema.
        schema = "CASE current_schema() WHEN 'public' THEN 0 ELSE hashtextextended(current_schema(), 0) END"
        calls = (f"pg_advisory_xact_lock{'_shared' if lock.shared else ''}(%s # {schema})" for lock in locks)
        database.run_sql(f"SELECT {', '.join(calls)}", [lock.key for lock in locks])


@contextlib.contextmanager
def without_plan_cache() -> Iterator[None]:
    """Stop PostgreSQL from caching plans for queries whose best plan depends on their values. Use inside `reading`."""
    connection = database.connection()
    if getattr(connection, "prepare_threshold", None) is None:
        yield
        return
    threshold, connection.prepare_threshold = connection.prepare_threshold, None
    try:
        yield
    finally:
        connection.prepare_threshold = threshold


def is_unavailable(error: PeeweeException) -> bool:
    """True if the error means that the database is unavailable, not that it rejected the statement.

    A demoted or recovering PostgreSQL rejects writes with an `InternalError`, recognised by its code
    (https://www.postgresql.org/docs/current/errcodes-appendix.html).
    """
    code = getattr(getattr(error, "orig", None), "sqlstate", None) or ""
    if isinstance(error, OperationalError | InterfaceError):
        # psycopg also raises these for a value that exceeds PostgreSQL's limits.
        return not code.startswith(_LIMIT_EXCEEDED)
    return _NOT_SQLITE in str(error) or code.startswith(_UNAVAILABLE_CODES)


def reading() -> contextlib.AbstractContextManager[None]:
    """Run read-only queries, and translate their connection errors.

    Raises:
        StoreUnavailable: the database is unavailable. The connection is closed, so the next use reconnects.
        StoreRefused: the password, database name or privileges are wrong.
    """
    return _connected(for_writing=False)


@contextlib.contextmanager
def _connected(*, for_writing: bool) -> Iterator[None]:
    try:
        if is_postgres():
            database.obj.close_if_stale(for_writing=for_writing)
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
    """This thread's after-commit actions and nesting depth."""

    def __init__(self) -> None:
        self.actions: list[Callable[[], object]] = []
        self.depth = 0
        self.is_broken = False
        """A nested block failed, so the transaction must not commit."""


_state: Final = _TransactionState()


def after_commit(action: Callable[[], object]) -> None:
    """Run `action` after the current transaction commits, or now if there is none. A rollback discards it.

    This keeps network calls out of transactions.
    """
    if _state.depth:
        _state.actions.append(action)
    else:
        action()


@contextlib.contextmanager
def _collecting() -> Iterator[None]:
    start = len(_state.actions)
    _state.depth += 1
    try:
        yield
    except BaseException:
        del _state.actions[start:]
        raise
    finally:
        _state.depth -= 1
    if not _state.depth:
        actions, _state.actions = _state.actions, []
        for action in actions:
            action()


@contextlib.contextmanager
def transaction() -> Iterator[None]:
    """Run a block in a transaction (`BEGIN IMMEDIATE` on SQLite), then its `after_commit` actions.

    A nested block joins the outer transaction, and its failure fails the whole; see `savepoint`.

    Raises:
        StoreUnavailable: the database is unavailable. A failed commit may still have succeeded, so a retry must use
            compare-and-set.
    """
    if database.transaction_depth():
        with _nested():
            yield
        return
    with _collecting(), _connected(for_writing=True), _writer_lock(), contextlib.ExitStack() as stack:
        _begin(stack)
        _state.is_broken = False
        yield
        if _state.is_broken:
            raise RuntimeError("Cannot commit a transaction after a nested part of it failed.")


@contextlib.contextmanager
def writing() -> Iterator[None]:
    """Run a single write without BEGIN and COMMIT. Inside a transaction, it joins that transaction.

    Raises:
        StoreUnavailable: the database is unavailable. The write may have succeeded.
    """
    is_nested = database.transaction_depth()
    with _nested() if is_nested else _connected(for_writing=True), _writer_lock():
        yield


def retry_on_reconnect[T](write: Callable[[], T]) -> T:
    """Run one idempotent statement as in `writing`, and once more if PostgreSQL has dropped the open connection.

    Use it to record the result of a network call, which may have outlasted a restart of the database.
    """
    if is_postgres() and not database.is_closed() and not database.transaction_depth():
        with contextlib.suppress(StoreUnavailable), writing():
            return write()
    with writing():
        return write()


@contextlib.contextmanager
def savepoint() -> Iterator[None]:
    """Run a block whose failure is rolled back without failing the enclosing transaction."""
    was_broken = _state.is_broken
    try:
        with _collecting(), database.savepoint():
            yield
    except BaseException:
        _state.is_broken = was_broken
        raise


@contextlib.contextmanager
def _nested() -> Iterator[None]:
    try:
        with _collecting():
            yield
    except BaseException:
        _state.is_broken = True
        raise


def _writer_lock() -> contextlib.AbstractContextManager[Any]:
    return getattr(database.obj, "writer", None) or contextlib.nullcontext()


def _begin(stack: contextlib.ExitStack) -> None:
    try:
        stack.enter_context(database.atomic())
    except (DatabaseError, InterfaceError) as error:
        if database.transaction_depth() or not is_postgres() or not is_unavailable(error):
            raise
        # The connection was lost without notice since its last use. Nothing has run yet, so reconnect.
        close_connection()
        stack.enter_context(database.atomic())


def close_connection() -> None:
    """Close this thread's connection, if it has one."""
    with contextlib.suppress(OperationalError, InterfaceError, sqlite3.Error):
        if not database.is_closed():
            database.close()


def is_read_only() -> bool:
    """Ask the database whether it refuses writes, as a standby does. This writes nothing, and waits for no lock.

    Raises:
        StoreUnavailable: the database is unavailable.
    """
    if not is_postgres():
        with reading():
            database.execute_sql("SELECT 1 FROM sqlite_master LIMIT 1").fetchall()
        return False
    with _connected(for_writing=True):
        return bool(database.run_sql("SHOW transaction_read_only").fetchone()[0] == "on")


def server_now() -> datetime:
    """Return the database's time, so that hosts with skewed clocks agree. On SQLite, return this host's."""
    if not is_postgres():
        return datetime.now(UTC)
    with reading():
        moment: datetime = database.run_sql("SELECT clock_timestamp()").fetchone()[0]
    return moment.astimezone(UTC)


def server_version() -> str:
    """Return the database's version, such as ``15.4``."""
    query = "SHOW server_version" if is_postgres() else "SELECT sqlite_version()"
    with reading():
        version: str = database.execute_sql(query).fetchone()[0]
    return version.partition(" ")[0]


def server_settings(*names: str) -> dict[str, str]:
    """Return the values of PostgreSQL settings as the server applies them to this process's transactions."""
    query = "SELECT name, current_setting(name) FROM unnest(%s::text[]) AS name"
    with transaction():
        return dict(database.execute_sql(query, (list(names),)).fetchall())


class DatabaseClock:
    """The database's time, read every 30 seconds and extrapolated in between.

    Args:
        monotonic: a clock in seconds that keeps counting while the host is suspended.
    """

    def __init__(self, monotonic: Callable[[], float] = boot_seconds) -> None:
        self._monotonic = monotonic
        self._reference: tuple[float, datetime] | None = None

    def __call__(self) -> datetime:
        """Return the current UTC time. Raises `StoreUnavailable` only if it has never been read."""
        stale = self._reference is None or self._monotonic() - self._reference[0] >= CLOCK_REFRESH_S
        # A failed query would abort an open transaction.
        if stale and not database.transaction_depth():
            self.refresh()
        return self.cached()

    def cached(self) -> datetime:
        """Return the current time without I/O, for event loops. Raises `StoreUnavailable` if it has never been read."""
        if self._reference is None:
            raise StoreUnavailable("The current time has not been read from the database yet.")
        return self._reference[1] + timedelta(seconds=self._monotonic() - self._reference[0])

    def refresh(self) -> None:
        """Read the database's time. During an outage, keep the last reading, or raise if there is none."""
        asked_at = self._monotonic()
        try:
            now = server_now()
        except StoreUnavailable:
            if self._reference is None:
                raise
            return
        answered_at = self._monotonic()
        # The database read its clock at some point during the query. An estimate that is consistent with that is kept,
        # so that a slow query does not move the time. Otherwise take the earliest possibility, to never run ahead.
        if self._reference is not None:
            estimate = self._reference[1] + timedelta(seconds=answered_at - self._reference[0])
            if now <= estimate <= now + timedelta(seconds=answered_at - asked_at):
                now = estimate
        self._reference = (answered_at, now)
