"""Opens the database for a command that runs no server."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from domain.settings import Settings
from models.db.database import close_connection
from models.db.startup import database_url, open_checked_database
from models.trial.marker import DataSet
from models.trial.selection import open_data_to_read
from parsegate.runtime.data_folder import check_database_file


@contextmanager
def existing_database(settings: Settings, wanted: DataSet | None = None) -> Iterator[DataSet]:
    """Open the database without creating it, and yield whose data it is. For `wanted`, see `open_data_to_read`.

    Raises:
        BadSetting: the database does not exist.
        StoreUnavailable, WrongSchema: it cannot be used.
    """
    check_database_file(database_url(settings))
    open_checked_database(settings)
    try:
        yield open_data_to_read(settings, wanted)
    finally:
        close_connection()
