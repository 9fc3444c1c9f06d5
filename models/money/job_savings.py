"""What single jobs saved, by the rules of the usage report."""

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from domain.job.states import JobState
from domain.money.savings import Saving
from domain.reach import EVERYTHING, Reach
from models.db.database import reading
from models.money.usage_entries import job_savings
from models.tables import Job


def saved_by_job(jobs: Sequence[Job], reach: Reach = EVERYTHING) -> Mapping[UUID, Saving]:
    """Return what reuse and routing saved for each job, in at most one query. A private reach is shown no savings."""
    saved = {job.job_id: Saving() for job in jobs}
    job_ids = [job.job_id for job in jobs if job.state == JobState.COMPLETED and (job.copied_pages or job.local_pages)]
    if job_ids and not reach.is_private:
        query: Any = Job.select(Job.job_id, *job_savings()).where(Job.job_id.in_(job_ids))
        with reading():
            saved |= {job_id: Saving(int(reuse), int(routing)) for job_id, reuse, routing in query.tuples()}
    return saved
