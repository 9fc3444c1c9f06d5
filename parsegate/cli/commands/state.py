"""Database access for commands that do not go through the API."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import click

from domain.settings import Settings
from models.db.database import close_connection
from models.db.startup import database_url, open_checked_database
from models.trial.marker import DataSet
from models.trial.selection import open_data_to_read
from parsegate.cli.connection import is_server_running
from parsegate.cli.data_choice import ONLY_TRIAL_NOTE, data_choice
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


def wanted_data(settings: Settings) -> DataSet | None:
    """Return the data that a command which `reads_data` should open. None stands for the running server's."""
    choice = data_choice()
    if choice is not None and choice.wants_trial:
        return DataSet.TRIAL
    return None if is_server_running(settings) else DataSet.LIVE


@contextmanager
def database_to_read(settings: Settings) -> Iterator[None]:
    """Open the `wanted_data`, and say so if there is only the trial's."""
    wanted = wanted_data(settings)
    with existing_database(settings, wanted) as opened:
        if wanted is DataSet.LIVE and opened is DataSet.TRIAL:
            click.echo(ONLY_TRIAL_NOTE, err=True)
        yield
