"""Counts the jobs of a period by state."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import UUID

from peewee import SQL, fn

from domain.job.states import JobState
from models.db.database import reading, without_plan_cache
from models.tables import Document, Job


def count_by_state(since: datetime, until: datetime, tenant: str | None, user_id: UUID | None) -> dict[JobState, int]:
    """Count the jobs created from `since` to just before `until`. Like the job list, this omits deleted documents."""
    query: Any = Job.select(Job.state, fn.count(SQL("*")))
    query = query.where(Job.created_at >= since, Job.created_at < until, Job.erased_at.is_null())
    if tenant is not None:
        query = query.where(Job.tenant == tenant)
    if user_id is not None:
        query = query.join(Document).where(Document.user_id == user_id)
    with reading(), without_plan_cache():
        return {JobState(state): count for state, count in query.group_by(Job.state).tuples()}
