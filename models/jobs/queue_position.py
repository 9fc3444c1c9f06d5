"""Estimates a waiting job's queue position and start time."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from domain.job.states import JobState
from domain.ratelimit.policy import EndpointGroup, Limits
from models.db.database import reading
from models.jobs.budget_waits import needs_higher_limit
from models.jobs.queue import queue_position
from models.ratelimit.learned_limits import load_account
from models.ratelimit.overrides import read_rows
from models.service_tables import Permit
from models.tables import Job


@dataclass(frozen=True)
class QueueEstimate:
    """An estimate, which cancellations and changed budgets or limits can invalidate.

    Args:
        jobs_ahead: None if the job is not queued.
        starts_at: None if unknown, or if the job has started.
        needs_higher_limit: the job exceeds a budget's whole limit, so it has no start time.
    """

    jobs_ahead: int | None = None
    starts_at: datetime | None = None
    needs_higher_limit: bool = False


def estimate_start(job: Job, limits: Limits, now: datetime) -> QueueEstimate:
    """Estimate when a job starts. Overrides and learned limits take precedence over the configured `limits`."""
    if job.state not in {JobState.RECEIVED, JobState.DEFERRED, JobState.RESERVED}:
        return QueueEstimate()
    with reading():
        permits = (
            Permit.select(Permit.at).where(Permit.job_id == job.job_id, Permit.used_at.is_null()).order_by(Permit.at)
        )
        for permit in permits.limit(1):
            return QueueEstimate(0, max(permit.at, now))
        if job.queue_rank is None:
            return QueueEstimate()
        jobs_ahead = queue_position(job)
        account = load_account(limits, read_rows())
    if needs_higher_limit(job, now, limits.zone):
        return QueueEstimate(needs_higher_limit=True)
    windows = [rate for rate, _ in account.windows(EndpointGroup.CREATE, now)]
    seconds = max((rate.seconds / rate.count for rate in windows), default=0.0)
    starts_at = now + timedelta(seconds=jobs_ahead * seconds)
    if job.state == JobState.DEFERRED and job.due_at is not None:
        starts_at = max(starts_at, job.due_at)
    return QueueEstimate(jobs_ahead, starts_at)
