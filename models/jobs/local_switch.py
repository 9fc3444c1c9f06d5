"""What a switch to local mode does to the jobs that wait. `domain.job.local_switch` has the rule."""

from collections.abc import Iterable
from datetime import datetime
from typing import Any, Final, NamedTuple

from peewee import SQL

from domain.job.local_switch import PROVIDER_MODES, LocalSwitch
from domain.job.states import JobState
from domain.reach import Reach
from models.db.database import reading
from models.jobs.local_only import follows_mode, is_local_only, is_unsent
from models.jobs.records import find_job
from models.jobs.unresolved import few_within
from models.lifecycle import Environment, apply
from models.tables import Job

_IS_FOR_PROVIDER: Final = "mode IN ('real', 'hybrid')"
"""The condition of the index `job_for_provider`. With parameters in it, the database could not use the index."""


class WaitingJobs(NamedTuple):
    """How many unsent jobs a switch to local mode gives to the local parser, and how many it cancels."""

    taken: int
    cancelled: int


def count_waiting_jobs() -> WaitingJobs:
    """Count the jobs that a switch to local mode would affect now."""
    with reading():
        return WaitingJobs(Job.select().where(is_unsent(), follows_mode()).count(), _jobs_for_provider().count())


def list_jobs_for_provider() -> list[Job]:
    """List the unsent jobs that asked for the provider."""
    with reading():
        return list(_jobs_for_provider())


def cancel_stopped_jobs(switch: LocalSwitch, waiting: Iterable[Job], environment: Environment) -> int:
    """Cancel the unsent jobs that the switch stops, and count them. A worker cancels any other before its next send.

    `waiting` lists the jobs from just before the switch, so that those that a worker has cancelled since count too.
    """
    stopped = [job.job_id for job in list_jobs_for_provider() if switch.stops(job)]
    cancelled = {job_id for job_id in stopped if apply(job_id, switch.cancellation(), environment)}
    others = (find_job(job.job_id) for job in waiting if job.job_id not in cancelled)
    return len(cancelled) + sum(job is not None and job.state == JobState.CANCELLED for job in others)


def count_exempt_jobs(reach: Reach, since: datetime) -> int:
    """Count the jobs that asked for the provider from a time on. Local mode does not stop such new jobs."""
    query = Job.select().where(SQL(_IS_FOR_PROVIDER), Job.created_at >= since, ~is_local_only())
    with reading():
        return int(few_within(query, reach).count())


def _jobs_for_provider() -> Any:
    return Job.select().where(is_unsent(), Job.mode.in_(PROVIDER_MODES), ~is_local_only())
