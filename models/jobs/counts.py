"""Counts the jobs of a period by state."""

from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from peewee import SQL, fn

from domain.job.states import JobState
from domain.reach import Reach
from models.db.database import reading, without_plan_cache
from models.jobs.visibility import within
from models.tables import Job


@dataclass(frozen=True)
class JobCounts:
    """A period's jobs. Like the job list, `by_state` leaves out those of deleted documents."""

    by_state: Counter[JobState]
    deleted: int

    @property
    def submitted(self) -> int:
        return self.by_state.total() + self.deleted


def count_by_state(since: datetime, until: datetime, reach: Reach) -> JobCounts:
    """Count the jobs created from `since` to just before `until`."""
    query: Any = Job.select(Job.state, fn.count(SQL("*")), fn.count(Job.erased_at).coerce(False))
    query = within(query.where(Job.created_at >= since, Job.created_at < until), reach)
    with reading(), without_plan_cache():
        rows = list(query.group_by(Job.state).tuples())
    by_state = Counter({JobState(state): jobs - deleted for state, jobs, deleted in rows})
    return JobCounts(by_state, deleted=sum(deleted for _, _, deleted in rows))
