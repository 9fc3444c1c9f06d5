"""The recent local results of jobs that were meant for the provider, and were not parsed again.

Those are fallbacks, and the jobs that local mode took while they waited. They are polled, so each has an index.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final

from peewee import SQL

from domain.job.local_switch import TAKEN_BY_LOCAL_MODE
from domain.reach import Reach
from models.db.database import reading
from models.jobs.redo import RedoSelection, redoable_jobs
from models.jobs.visibility import within
from models.tables import History, Job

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


def count_taken(reach: Reach, now: datetime, limit: int | None = None) -> int:
    """Count the jobs that local mode took in the last `RECENT_DAYS` days, up to `limit`."""
    with reading():
        return int(_taken(reach, now).select(SQL("1")).limit(limit).count())


def list_taken(reach: Reach, now: datetime, limit: int) -> list[Job]:
    """List the jobs that `count_taken` counts, newest first."""
    with reading():
        return list(_taken(reach, now).order_by(Job.created_at.desc(), Job.job_id).limit(limit))


def _taken(reach: Reach, now: datetime) -> Any:
    is_indexed = History.code == SQL(f"'{TAKEN_BY_LOCAL_MODE}'")  # The condition of the index `history_taken`.
    taken = History.select(History.job_id).where(is_indexed, History.at >= now - timedelta(days=RECENT_DAYS))
    return within(redoable_jobs(RedoSelection()).where(Job.job_id.in_(taken)), reach)
