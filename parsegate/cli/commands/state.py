"""Database access for commands that do not go through the API."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from domain.settings import Settings
from models.db.database import close_connection
from models.db.startup import database_url, open_checked_database
from parsegate.runtime.data_folder import check_database_file


@contextmanager
def existing_database(settings: Settings) -> Iterator[None]:
    """Open the database without creating it.

    Raises:
        BadSetting: the database does not exist.
        StoreUnavailable, WrongSchema: it cannot be used.
    """
    check_database_file(database_url(settings))
    open_checked_database(settings)
    try:
        yield
    finally:
        close_connection()
