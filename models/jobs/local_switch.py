"""What a switch to local mode does to the jobs that wait. `domain.job.local_switch` has the rule."""

from __future__ import annotations

from typing import Any, NamedTuple

from domain.job.local_switch import PROVIDER_MODES, LocalSwitch
from models.db.database import reading
from models.jobs.local_only import follows_mode, is_local_only, is_unsent
from models.lifecycle import Environment, apply
from models.tables import Job


class WaitingJobs(NamedTuple):
    """How many unsent jobs a switch to local mode gives to the local parser, and how many it cancels."""

    taken: int
    cancelled: int


def count_waiting_jobs() -> WaitingJobs:
    """Count the jobs that a switch to local mode would affect now."""
    with reading():
        return WaitingJobs(Job.select().where(is_unsent(), follows_mode()).count(), _jobs_for_provider().count())


def cancel_stopped_jobs(switch: LocalSwitch, environment: Environment) -> int:
    """Cancel the unsent jobs that the switch stops, and count them. A worker cancels any other before its next send."""
    with reading():
        jobs = list(_jobs_for_provider())
    outcomes = [apply(job.job_id, switch.cancellation(), environment) for job in jobs if switch.stops(job)]
    return sum(map(bool, outcomes))


def _jobs_for_provider() -> Any:
    return Job.select().where(is_unsent(), Job.mode.in_(PROVIDER_MODES), ~is_local_only())
