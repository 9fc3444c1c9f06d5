"""Which data this process has open."""

from dataclasses import dataclass

from peewee import Database

from domain.job.states import Provenance
from models.db.database import database
from models.tables import Job
from models.trial.marker import DataSet


@dataclass(frozen=True)
class _OpenTrial:
    database: Database
    is_aside: bool


_open_trial: _OpenTrial | None = None


def note_trial(*, is_aside: bool) -> None:
    """Remember that the open database is a trial's, until another one is opened."""
    global _open_trial
    _open_trial = _OpenTrial(database.obj, is_aside)


def is_trial() -> bool:
    """Whether the open database is a trial's. It makes no query."""
    return _open_trial is not None and _open_trial.database is database.obj


def open_data_set() -> DataSet:
    """Whose data the open database holds. It makes no query."""
    return DataSet.TRIAL if is_trial() else DataSet.LIVE


def is_simulated(job: Job) -> bool:
    """Whether the simulator stood in for the provider. Earlier releases left such jobs in live data too."""
    return is_trial() or job.simulated


def has_simulated_pages(job: Job) -> bool:
    """Whether the simulator made any page of a job's result. The local parser's pages are the same in a trial."""
    return is_simulated(job) and job.provenance not in {Provenance.STAND_IN, Provenance.ROUTED}


def is_aside() -> bool:
    """Whether the open database is a trial's that lies beside the live one."""
    return is_trial() and _open_trial is not None and _open_trial.is_aside
