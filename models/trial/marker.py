"""The row in the configured database that says whose data it holds, and which data the servers use."""

from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Final

from peewee import Database

from models.admin.runtime_settings import put_setting
from models.db.database import database, reading, server_now
from models.service_tables import Setting

_NAME: Final = "data_set"


class DataSet(StrEnum):
    """One of an installation's two sets of jobs, files, budgets and usage."""

    LIVE = "live"
    TRIAL = "trial"


@dataclass(frozen=True)
class Marker:
    """The state of an installation's two data sets.

    Args:
        holds: the data in the configured database. It is the trial's only as long as there is no live data.
        current: the data that the servers use, or used last. Its tokens are the valid ones.
        is_switching: the servers must stop, because `current` is about to change.
        has_files_to_move: the trial's tables were moved aside, but not yet all of its files.
        simulator_url: the address at which a separately started simulator was last seen.
        unconfirmed_url: the provider of new data, if it has never answered. It may turn out to be the simulator.
    """

    holds: DataSet
    current: DataSet
    is_switching: bool = False
    has_files_to_move: bool = False
    simulator_url: str | None = None
    unconfirmed_url: str | None = None

    @property
    def is_settled(self) -> bool:
        """False during a switch, and after one that was interrupted."""
        return not self.is_switching and not self.has_files_to_move


def read_marker(source: Database | None = None) -> Marker | None:
    """Read the marker of the open database, or of `source`. It is None until a server has chosen its data."""
    query = Setting.select().where(Setting.name == _NAME)
    if source is None:
        with reading():
            rows = list(query.execute(database.obj))
    else:
        rows = list(query.execute(source))
    if not rows:
        return None
    fields = rows[0].value
    return Marker(**fields | {"holds": DataSet(fields["holds"]), "current": DataSet(fields["current"])})


def write_marker(marker: Marker) -> None:
    """Replace the marker of the open database."""
    put_setting(_NAME, asdict(marker), "parsegate", server_now())
