"""Jobs whose caller waits for the result on an open connection."""

from collections.abc import Collection
from datetime import datetime
from typing import Any, Final, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.errors import NO_CREDITS, RequestRejected
from domain.job.events import Failed
from domain.job.states import JobState
from domain.job.waiting import WaitCause, wait_cause_of
from models.db.database import reading
from models.jobs.budget_waits import needs_higher_limit
from models.jobs.snapshot import locked
from models.lifecycle import Environment, apply
from models.money.budgets import budget_keys
from models.money.headroom import free_without_headroom
from models.tables import Job

NO_BUDGET: Final = "budget_exhausted"


class JobProgress(NamedTuple):
    state: JobState
    waits_for_budget: bool


def progress_of(job_ids: Collection[UUID]) -> dict[UUID, JobProgress]:
    """Return how far each of the jobs is, in one query."""
    is_over_budget = (Job.state == JobState.DEFERRED) & Job.queue_rank.is_null(False) & Job.waits_for.is_null(False)
    query: Any = Job.select(Job.job_id, Job.state, is_over_budget).where(Job.job_id.in_(list(job_ids)))
    with reading():
        return {job_id: JobProgress(state, bool(waits)) for job_id, state, waits in query.tuples()}


def waits_for_budget(job: Job) -> bool:
    """False for a job that is `deferred` only because it waits for a duplicate's pages."""
    return wait_cause_of(job) in {WaitCause.BUDGET, WaitCause.CREDITS}


def give_up_if_deferred(job_id: UUID, *, initiator: str, environment: Environment, zone: ZoneInfo) -> None:
    """Fail a job that still waits for budget, so that it spends nothing after its caller got an error.

    It keeps the pages that it has paid for. A job that lacks only what running jobs hold as headroom goes on waiting.
    """
    with locked(job_id) as snapshot:
        if waits_for_budget(snapshot.job) and not _fits_without_headroom(snapshot.job, environment.now, zone):
            message = _describe_giving_up(snapshot.job, environment.now, zone)
            apply(job_id, Failed(error=RequestRejected(message, reason=NO_BUDGET), initiator=initiator), environment)


def _describe_giving_up(job: Job, now: datetime, zone: ZoneInfo) -> str:
    if wait_cause_of(job) is WaitCause.CREDITS:
        cause = NO_CREDITS
        relief = "there are credits"
    elif needs_higher_limit(job, now, zone):
        cause = f"This document costs more than the whole limit of a budget ({job.waits_for})"
        relief = "the limit is raised"
    else:
        cause = f"There is not enough budget left for this document ({job.waits_for})"
        relief = "there is budget"
    message = f"{cause}. It will not be parsed later on its own. Send it again once {relief}."
    if job.paid_pages:
        message += " The pages that are paid for are kept, and are not billed again."
    return message


def _fits_without_headroom(job: Job, now: datetime, zone: ZoneInfo) -> bool:
    keys = budget_keys(job)
    if job.waits_for not in {str(key) for key in keys}:
        return False  # It waits for credits in the provider account.
    amounts = (free_without_headroom(key, now, zone) for key in keys)
    return all(free is None or (job.estimate or 0) <= free for free in amounts)
