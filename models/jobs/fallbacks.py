"""The recent fallback results that were not parsed again. They are polled, so they have an index."""

from datetime import datetime, timedelta
from typing import Any, Final

from peewee import SQL

from domain.reach import Reach
from models.db.database import reading
from models.jobs.redo import RedoSelection, redoable_jobs
from models.jobs.visibility import within
from models.tables import Job

RECENT_DAYS: Final = 7
REDO_COMMAND: Final = f"parsegate jobs redo --only-fallbacks --since {RECENT_DAYS}d"
_IS_INDEXED: Final = "NOT in_local_mode AND (provenance = 'mock' OR fallback_pages IS NOT NULL)"
"""The condition of the index `job_fallback`. With parameters in it, the database could not use the index."""


def count_fallbacks(reach: Reach, now: datetime, limit: int | None = None) -> int:
    """Count the fallback results of the last `RECENT_DAYS` days, up to `limit`."""
    with reading():
        return int(_fallbacks(reach, now).select(SQL("1")).limit(limit).count())


def list_fallbacks(reach: Reach, now: datetime, limit: int) -> list[Job]:
    """List the jobs that `count_fallbacks` counts, newest first."""
    with reading():
        return list(_fallbacks(reach, now).order_by(Job.created_at.desc(), Job.job_id).limit(limit))


def _fallbacks(reach: Reach, now: datetime) -> Any:
    selection = RedoSelection(only_fallbacks=True, since=now - timedelta(days=RECENT_DAYS))
    return within(redoable_jobs(selection).where(SQL(_IS_INDEXED)), reach)
