"""Counts the jobs of a period by state."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from peewee import SQL, fn

from domain.job.states import JobState
from domain.reach import Reach
from models.db.database import reading, without_plan_cache
from models.jobs.visibility import within
from models.tables import Job


def count_by_state(since: datetime, until: datetime, reach: Reach) -> dict[JobState, int]:
    """Count the jobs created from `since` to just before `until`. Like the job list, this omits deleted documents."""
    query: Any = Job.select(Job.state, fn.count(SQL("*")))
    query = query.where(Job.created_at >= since, Job.created_at < until, Job.erased_at.is_null())
    query = within(query, reach)
    with reading(), without_plan_cache():
        return {JobState(state): count for state, count in query.group_by(Job.state).tuples()}
