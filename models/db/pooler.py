"""PostgreSQL behind a connection pooler, where nothing may outlast a transaction.

The next transaction may run on another server connection, and another application may get this one. So no statement is
prepared, and every transaction carries its own settings, in the same message as its first statement.
"""

import select
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Any, Final

from psycopg import ClientCursor, Connection, Cursor, sql
from psycopg.abc import Buffer
from psycopg.adapt import Dumper, Loader
from psycopg.pq import TransactionStatus

from domain.errors import BadSetting

_Parameters = Sequence[Any] | Mapping[str, Any]

KEEP_S: Final = 1.0
"""How long a connection is reused until the pooler is known to share server connections between transactions.

In session mode an open connection occupies a server connection, and other processes wait for it.
"""
_ISOLATION: Final = "ISOLATION LEVEL READ COMMITTED"
"""Must precede the first query. Setting `default_transaction_isolation` would only affect later transactions."""


def configure(connection: Connection[Any], settings: Mapping[str, str | None]) -> bool:
    """Apply the settings to the session if the connection is direct, and return whether it is.

    A pooler must route cancel requests itself, so it announces a process id of its own instead of the server's. Other
    proxies that do so are treated as poolers too, which is always safe.

    Raises:
        BadSetting: PostgreSQL rejects a setting.
    """
    is_pooled = sql.SQL("pg_backend_pid() <> {}").format(connection.info.backend_pid)
    try:
        [(process_id, *_)] = connection.execute(_set_config(settings, is_local=is_pooled), prepare=False)
    except Exception as error:
        connection.close()
        # Invalid value, unknown or forbidden setting, setting that needs a restart.
        if (getattr(error, "sqlstate", None) or "").startswith(("22", "42", "55P02")):
            reason = str(error).partition("\n")[0]
            raise BadSetting(f"PostgreSQL rejects the options in PARSEGATE_DATABASE_URL: {reason}") from error
        raise
    return bool(process_id == connection.info.backend_pid)


def was_dropped(connection: Connection[Any]) -> bool:
    """Whether the other side has ended an idle connection, which is its only reason to write to one."""
    if connection.closed:
        return True
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(0))


def _set_config(settings: Mapping[str, str | None], *, is_local: sql.Composable) -> sql.Composed:
    calls = (sql.SQL("set_config({}, {}, {})").format(name, value, is_local) for name, value in settings.items())
    return sql.SQL("SELECT pg_backend_pid(), {}").format(sql.SQL(", ").join(calls))


@dataclass(eq=False)
class _Link:
    """A connection to the pooler, and the server process that last answered on it."""

    connection: Connection[Any]
    process_id: int | None = None
    is_expired: bool = False


class Pooler:
    """This process's connections to a pooler. Its threads borrow one for each transaction."""

    def __init__(
        self, connect: Callable[[], Connection[Any]], settings: Mapping[str, str | None], first: Connection[Any]
    ) -> None:
        self._connect = connect
        self._set_local = _set_config(settings, is_local=sql.Literal(True)).as_string(first)
        self._lock = threading.Lock()
        self._idle: list[_Link] = []
        self._is_transaction_mode = False
        self.give_back(self._adopt(first))

    def start(self, statement: str, parameters: _Parameters) -> tuple[_Link, Cursor[Any]]:
        """Borrow a connection and run `BEGIN`, or a statement that is a transaction by itself."""
        link = self._take()
        try:
            # Statements in one message share a transaction, but cannot have server-side parameters.
            cursor = ClientCursor(link.connection)
            if statement == "BEGIN":
                cursor.execute(f"BEGIN {_ISOLATION}; {self._set_local}")
            else:
                set_local = self._set_local.replace("%", "%%")
                cursor.execute(f"SET TRANSACTION {_ISOLATION}; {set_local}; {statement}", _typed(parameters))
            cursor.nextset()
            [(process_id, *_)] = cursor.fetchall()
            cursor.nextset()
        except BaseException:
            self.give_back(link)
            raise
        if link.process_id not in (None, process_id):
            self._is_transaction_mode = True
        link.process_id = process_id
        return link, cursor

    def give_back(self, link: _Link) -> None:
        """Keep a connection for reuse, or close it if it is expired, broken or in a transaction."""
        with self._lock:
            if _is_idle(link) and not link.is_expired:
                self._idle.append(link)
            else:
                link.connection.close()

    def close_idle(self) -> None:
        """Close the connections that no thread is using."""
        with self._lock:
            while self._idle:
                self._idle.pop().connection.close()

    def _take(self) -> _Link:
        with self._lock:
            while self._idle:
                link = self._idle.pop()
                if not was_dropped(link.connection):
                    return link
                link.connection.close()
        return self._adopt(self._connect())

    def _adopt(self, connection: Connection[Any]) -> _Link:
        connection.prepare_threshold = None
        connection.adapters.register_dumper(_Number, _NumberDumper)
        # psycopg's own loaders follow the session's DateStyle, which is back in effect by the time that rows are read.
        connection.adapters.register_loader("timestamptz", _IsoTimeLoader)
        connection.adapters.register_loader("timestamp", _IsoTimeLoader)
        connection.adapters.register_loader("date", _IsoDateLoader)
        link = _Link(connection)
        timer = threading.Timer(KEEP_S, self._expire, [link])
        timer.daemon = True
        timer.start()
        return link

    def _expire(self, link: _Link) -> None:
        with self._lock:
            link.is_expired = not self._is_transaction_mode
            if link.is_expired and link in self._idle:
                self._idle.remove(link)
                link.connection.close()


def _is_idle(link: _Link) -> bool:
    return link.connection.pgconn.transaction_status == TransactionStatus.IDLE


class PooledSession:
    """Stands in for one thread's connection, and holds a real one only during a transaction."""

    def __init__(self, pooler: Pooler) -> None:
        self._pooler = pooler
        self._link: _Link | None = None

    def cursor(self) -> _PooledCursor:
        """Return a cursor, as a connection does."""
        return _PooledCursor(self)

    def execute(self, statement: str, parameters: _Parameters) -> Cursor[Any]:
        """Run a statement and return its result."""
        try:
            if self._link is not None:
                return self._link.connection.execute(statement, parameters)
            self._link, cursor = self._pooler.start(statement, parameters)
            return cursor
        finally:
            # A broken connection is kept until `close`, so that its transaction cannot continue on another one.
            if self._link is not None and _is_idle(self._link):
                link, self._link = self._link, None
                self._pooler.give_back(link)

    def close(self) -> None:
        """Close this thread's connection and the idle ones."""
        if self._link is not None:
            self._link.connection.close()
        self._pooler.close_idle()


class _PooledCursor:
    """Chooses its connection when it executes, and then behaves like that connection's cursor."""

    def __init__(self, session: PooledSession) -> None:
        self._session = session
        self._result: Any = None

    def execute(self, statement: str, parameters: _Parameters = ()) -> None:
        self._result = self._session.execute(statement, parameters)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._result, name)

    def __iter__(self) -> Iterator[Any]:
        rows: Iterator[Any] = iter(self._result)
        return rows


@dataclass(frozen=True)
class _Number:
    """A number that keeps its meaning as a literal. Bare, 0.5 would be a decimal, and 1 in GROUP BY a column."""

    value: float


def _typed(parameters: _Parameters) -> _Parameters:
    if isinstance(parameters, Mapping):
        return dict(zip(parameters, _typed(list(parameters.values())), strict=True))
    return [_Number(value) if type(value) in (int, float) else value for value in parameters]


class _NumberDumper(Dumper):
    def dump(self, obj: _Number) -> bytes:
        return repr(obj.value).encode()

    def quote(self, obj: _Number) -> bytes:
        size = abs(obj.value)
        kind = "float8" if type(size) is float else "int4" if size < 2**31 else "int8" if size < 2**63 else "numeric"
        return f"'{obj.value!r}'::{kind}".encode()


class _IsoTimeLoader(Loader):
    def load(self, data: Buffer) -> datetime:
        return datetime.fromisoformat(str(data, "ascii"))


class _IsoDateLoader(Loader):
    def load(self, data: Buffer) -> date:
        return date.fromisoformat(str(data, "ascii"))
