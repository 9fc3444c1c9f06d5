"""What a process on PostgreSQL must know about its database and about imports before it starts."""

import os
import shlex
import sys
from contextlib import suppress

from domain.errors import BadSetting, ParsegateError
from domain.settings import Settings
from models.db.database import reading, wrong_encoding
from models.db.default_database import default_database
from models.db.locations import database_url
from models.db.moved import read_moved_mark
from models.importing.source import Source
from models.importing.target import read_claim
from models.tables import Job
from models.trial.marker import DataSet
from models.trial.open_data import is_trial


def check_import_finished() -> None:
    """Raise `BadSetting` if the open database still waits for its data. Its empty ledger would pay for pages again."""
    claim = read_claim()
    if claim is not None and not claim.is_complete:
        raise BadSetting(claim.describe_unfinished())


def describe_unimported_data(settings: Settings) -> tuple[str, str] | None:
    """Return a warning and its fix if the database is PostgreSQL, and the data folder has live jobs in SQLite."""
    if database_url(settings).startswith("sqlite:"):
        return None
    source = Source(settings.data_dir, default_database(settings.data_dir))
    if not _has_live_jobs(source):
        return None
    return (
        f"{source.file} has live SQLite data that was not imported into PostgreSQL, "
        "so its results are not reused, and its spending and tokens do not count",
        f"stop Parsegate and run 'parsegate db import {shlex.quote(str(source.folder))}'. "
        "To start afresh, set PARSEGATE_DATA_DIR to another directory, or move that file away",
    )


def is_import_due() -> bool:
    """Whether the open data is live and has no job, so that `describe_unimported_data` stops a start."""
    with reading():
        return not is_trial() and not Job.select().exists()


def check_database(settings: Settings) -> None:
    """`warn_about_database`, for a starting process whose data is open.

    Raises:
        BadSetting: it would give PostgreSQL its first job, and pay again for what the data folder's SQLite holds.
    """
    if is_import_due() and (found := describe_unimported_data(settings)) is not None:
        problem, fix = found
        raise BadSetting(f"Nothing was started. {problem}. To move it, {fix}.")
    warn_about_database(settings)


def warn_about_database(settings: Settings) -> None:
    """Print the open database's `wrong_encoding` and `describe_unimported_data` on standard error."""
    if (encoding := wrong_encoding()) is not None:
        print(f"warning: {encoding.describe()}", file=sys.stderr, flush=True)
    if (found := describe_unimported_data(settings)) is not None:
        problem, fix = found
        print(f"warning: {problem}. To fix it, {fix}.", file=sys.stderr, flush=True)


def _has_live_jobs(source: Source) -> bool:
    if not os.path.isfile(source.file):
        return False
    # A file that this process does not use must not keep it from starting.
    with suppress(ParsegateError), source.opened():
        return source.holds() is DataSet.LIVE and read_moved_mark() is None and Job.select().exists()
    return False
