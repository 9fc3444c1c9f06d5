"""The SQLite database of a data folder that is being imported."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from peewee import DatabaseError
from pydantic import SecretStr

from domain.config.sources import DATABASE_FILE, STORE_FOLDER
from domain.config.trial_locations import sqlite_url, trial_file
from domain.settings import Settings
from models.admin.runtime_settings import instance_id
from models.db.database import close_connection, database, open_database, server_now, transaction
from models.db.engines import EmbeddedDatabase
from models.db.moved import delete_moved_mark, read_moved_mark, write_moved_mark
from models.importing.errors import CannotImport
from models.migrations import applied, migrate
from models.tables import Job
from models.trial.marker import DataSet, read_marker
from models.trial.released import Evidence, classify
from models.trial.selection import Provider, open_data_for

LOCK_WAIT_MS: Final = 1000
"""Long enough for a command such as `doctor` to finish its look at the database."""


class _Rollback(Exception):
    """Ends a transaction without committing it."""


class Source:
    """A data folder with an SQLite database. `file` is for a database that an earlier release put elsewhere."""

    def __init__(self, folder: Path, file: Path | None = None) -> None:
        self.folder = folder.absolute()
        self.file = file or self.folder / DATABASE_FILE
        self.trial_file = trial_file(self.file)
        self.store = self.folder / STORE_FOLDER
        self._url = sqlite_url(self.file)

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Bind the models to this database for a block. No other thread may use them meanwhile."""
        before = database.obj
        open_database(self._url)
        try:
            yield
        except (DatabaseError, sqlite3.Error) as error:
            raise self._unusable(error) from error
        finally:
            close_connection()
            database.initialize(before)

    @contextmanager
    def previewing_upgrade(self) -> Iterator[None]:
        """Give the `opened` database the current schema for a block. Afterwards its own release can still use it."""
        with suppress(_Rollback), transaction():
            _migrate()
            yield
            raise _Rollback

    def holds(self) -> DataSet | None:
        """Whose data the `opened` database holds, or None if it was never used."""
        if not applied():
            return None
        if (marker := read_marker()) is not None:
            return marker.holds
        found = classify(Evidence.collect(self.folder))
        if found is None and Job.select().exists():
            return DataSet.LIVE
        return found

    def was_trial_used_last(self) -> bool:
        """Whether the valid tokens are the trial's, and not those of the `opened` database."""
        marker = read_marker()
        return marker is not None and marker.current is DataSet.TRIAL and self.trial_file.exists()

    def upgrade(self, settings: Settings) -> str:
        """Do what a live start would: migrate, and take over the trial's tokens. Return the installation's id."""
        own = {"data_dir": self.folder, "database_url": SecretStr(self._url), "amqp_url": None, "results_url": None}
        with self.opened():
            _migrate()
            open_data_for(settings.model_copy(update=own), Provider(DataSet.LIVE))
            return instance_id(server_now())

    @contextmanager
    def frozen(self) -> Iterator[sqlite3.Connection]:
        """Yield a connection whose transaction keeps all others out. Only the block can commit it.

        A process that had the database open would not notice the mark, and would go on paying.
        """
        try:
            with closing(EmbeddedDatabase(str(self.file))) as separate:
                connection = separate.connection()  # type: ignore[no-untyped-call]
                self._lock(connection)
                yield connection
        except sqlite3.Error as error:
            raise self._unusable(error) from error

    def check_is_closed(self) -> None:
        """Raise `CannotImport` if any other connection has the database open."""
        # Opening it later gives a better message for any other error.
        with suppress(sqlite3.Error), closing(sqlite3.connect(self.file)) as connection:
            self._lock(connection)

    def _lock(self, connection: sqlite3.Connection) -> None:
        try:
            connection.execute(f"PRAGMA busy_timeout = {LOCK_WAIT_MS}")
            connection.execute("PRAGMA locking_mode = EXCLUSIVE")
            connection.execute("BEGIN EXCLUSIVE")
        except sqlite3.Error as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY:
                raise
            raise CannotImport(f"Parsegate or another program is running on {self.file}. Stop it first.") from None

    def _unusable(self, error: Exception) -> CannotImport:
        return CannotImport(f"Cannot use {self.file}: {error}.")


def _migrate() -> None:
    """Upgrade the open database, even if an interrupted import has marked it. No other process sees it unmarked."""
    with transaction():
        mark = read_moved_mark()
        if mark is not None:
            delete_moved_mark()
        migrate()
        if mark is not None:
            write_moved_mark(database.connection(), mark)
