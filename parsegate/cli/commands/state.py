"""Chooses between the live data and the trial's, for commands that do not go through the API."""

from collections.abc import Iterator
from contextlib import contextmanager

import click

from domain.settings import Settings
from models.trial.marker import DataSet
from parsegate.cli.connection import is_server_running
from parsegate.cli.data_choice import ONLY_TRIAL_NOTE, data_choice
from parsegate.runtime.database import existing_database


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
