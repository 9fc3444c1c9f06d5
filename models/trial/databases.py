"""Creates and opens the trial's database, and moves a trial's tables out of the configured one."""

import contextlib
import fcntl
import sqlite3
from collections.abc import Iterator
from typing import Final

import psycopg
from peewee import ProgrammingError

from domain.config.trial_locations import (
    quote_name,
    sqlite_path,
    trial_file,
    trial_schema,
    trial_sqlite_url,
    with_schema,
)
from domain.errors import BadSetting, StoreUnavailable
from models.db.database import close_connection, database, is_postgres, open_database, reading, transaction
from models.db.engines import EmbeddedDatabase, ServerDatabase
from models.migrations import created_objects, migrate
from models.trial.open_data import note_trial

_SWITCH_LOCK: Final = 0x74726961
"""A PostgreSQL advisory lock (an arbitrary constant)."""
_NOT_PERMITTED: Final = "42501"


class UnreadableTrial(StoreUnavailable):
    """The trial's database cannot be read."""


class Databases:
    """The configured database, which must be open and migrated, and the trial's beside it."""

    def __init__(self, url: str) -> None:
        self._url = url
        self._schema = _current_schema() if is_postgres() else None

    def open_configured(self) -> None:
        """Bind the models to the configured database."""
        close_connection()
        open_database(self._url)

    def open_trial(self) -> None:
        """Bind the models to the trial's database, and create or upgrade its tables."""
        self.create_trial_schema()
        close_connection()
        if self._schema is None:
            open_database(trial_sqlite_url(self._url))
        else:
            open_database(with_schema(self._url, trial_schema(self._schema)))
        migrate(new_installation=True)
        note_trial(is_aside=True)

    def has_trial(self) -> bool:
        """Whether a trial's database lies beside the configured one."""
        if self._schema is None:
            return trial_file(sqlite_path(self._url)).exists()
        query = "SELECT 1 FROM pg_tables WHERE schemaname = %s AND tablename = 'schema_migration'"
        with reading():
            return database.execute_sql(query, (trial_schema(self._schema),)).fetchone() is not None

    def create_trial_schema(self) -> None:
        """Create the trial's PostgreSQL schema if it is missing. Raises `BadSetting` if that is not permitted."""
        if self._schema is None:
            return
        name = trial_schema(self._schema)
        advice = f"Ask its administrator to run: CREATE SCHEMA {quote_name(name)} AUTHORIZATION <Parsegate's user>"
        with _needing_privilege("create a schema for the simulator's data", advice), transaction():
            if database.execute_sql("SELECT 1 FROM pg_namespace WHERE nspname = %s", (name,)).fetchone() is None:
                _execute(f"CREATE SCHEMA {quote_name(name)}")

    @contextlib.contextmanager
    def moving_aside(self) -> Iterator[None]:
        """Make the configured database's contents the trial's database, and leave empty tables in their place.

        The block fills those tables in the same transaction, so that a crash leaves the old or the new contents.
        """
        if self._schema is None:
            with self._moving_file():
                yield
            return
        target = trial_schema(self._schema)
        if self.has_trial():
            raise BadSetting(
                f"The schemas {self._schema!r} and {target!r} both hold a trial's data. To make room for live data, "
                f"run DROP SCHEMA {quote_name(target)} CASCADE."
            )
        advice = "Start Parsegate once as the user that owns the tables, or use a new database for live work."
        with _needing_privilege("move the trial's tables", advice), transaction():
            for kind, name in created_objects():
                if_exists = "" if kind == "FUNCTION" else "IF EXISTS"
                _execute(f"ALTER {kind} {if_exists} {quote_name(self._schema)}.{name} SET SCHEMA {quote_name(target)}")
            migrate(new_installation=True)
            yield

    @contextlib.contextmanager
    def _moving_file(self) -> Iterator[None]:
        # Renaming the file would take the connections of other processes with it.
        copy = EmbeddedDatabase(str(trial_file(sqlite_path(self._url))))
        try:
            database.connection().backup(copy.connection())  # type: ignore[no-untyped-call]
        except sqlite3.Error as error:
            raise StoreUnavailable(f"Cannot copy the trial's data to {copy.database}: {error}.") from error
        finally:
            copy.close()
        _execute("PRAGMA foreign_keys = OFF")
        try:
            with transaction():
                for kind, name in created_objects():
                    _execute(f"DROP {kind} IF EXISTS {name}")
                migrate()
                yield
        finally:
            _execute("PRAGMA foreign_keys = ON")
        # Otherwise the free pages would keep the names of documents that are later deleted from the trial.
        with reading():
            _execute("VACUUM")
            _execute("PRAGMA wal_checkpoint(TRUNCATE)")

    @contextlib.contextmanager
    def switch_lock(self) -> Iterator[None]:
        """Keep other processes from switching. The lock spans several transactions, in both databases."""
        if self._schema is None:
            with open(f"{sqlite_path(self._url)}-switch", "a") as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                yield
            return
        # A session lock would not work behind a pooler, so an open transaction on its own connection holds it.
        holder = ServerDatabase(self._url)
        try:
            with reading(), holder.atomic():
                for name in ("lock_timeout", "statement_timeout", "idle_in_transaction_session_timeout"):
                    holder.execute_sql(f"SET LOCAL {name} = 0")
                holder.execute_sql(
                    "SELECT pg_advisory_xact_lock(%s # hashtextextended(%s, 0))", (_SWITCH_LOCK, self._schema)
                )
                yield
        finally:
            holder.close()

    def connect_separately(self) -> EmbeddedDatabase | ServerDatabase:
        """Return the configured database without binding the models to it."""
        if self._schema is None:
            return EmbeddedDatabase(str(sqlite_path(self._url)))
        return ServerDatabase(self._url)

    def connect_to_trial(self) -> EmbeddedDatabase | ServerDatabase:
        """Return the trial's database, which must exist, without binding the models to it."""
        if self._schema is None:
            return EmbeddedDatabase(str(trial_file(sqlite_path(self._url))))
        return ServerDatabase(with_schema(self._url, trial_schema(self._schema)))


def _current_schema() -> str:
    with reading():
        return str(database.execute_sql("SELECT current_schema()").fetchone()[0])


def _execute(statement: str) -> None:
    database.execute_sql(statement.replace("%", "%%") if is_postgres() else statement)


@contextlib.contextmanager
def _needing_privilege(action: str, advice: str) -> Iterator[None]:
    try:
        yield
    except ProgrammingError as error:
        cause = getattr(error, "orig", None)
        if isinstance(cause, psycopg.Error) and cause.sqlstate == _NOT_PERMITTED:
            raise BadSetting(f"The database's user may not {action}. {advice}") from error
        raise
