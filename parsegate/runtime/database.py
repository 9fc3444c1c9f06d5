"""Opens the database for a command that runs no server."""

from collections.abc import Iterator
from contextlib import contextmanager

from domain.errors import WrongSchema
from domain.settings import Settings
from models.db.database import close_connection
from models.db.locations import database_url
from models.db.startup import open_checked_database
from models.migrations import applied, newest
from models.trial.marker import DataSet
from models.trial.selection import open_data_to_read
from parsegate.runtime.data_folder import check_database_file, is_locked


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


def check_no_older_server(settings: Settings) -> None:
    """Raise `WrongSchema` if migrating the open database would break the server that runs on the data directory.

    No server uses an empty database, such as the target of a later `db import`.
    """
    if is_locked(settings.data_dir) and 0 < applied() < newest():
        raise WrongSchema(
            f"A Parsegate process is using {settings.data_dir}, and would fail on the new schema. "
            "Stop it, and then run 'parsegate db migrate' again. Nothing was changed."
        )
