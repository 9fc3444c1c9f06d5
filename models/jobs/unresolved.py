"""Counts the jobs that wait for a person: deferred ones, and failed ones that nobody has retried.

These are polled. They read only the jobs in those states, and stop at a limit.
"""

from collections.abc import Callable, Sequence
from datetime import datetime
from functools import partial
from typing import Any, Final
from uuid import UUID

from peewee import SQL, fn

from domain.job.states import FINAL, JobState
from domain.job.waiting import ACCOUNT
from domain.reach import Reach
from models.db.database import reading, without_plan_cache
from models.tables import Document, Job

UNSUCCESSFUL: Final = (JobState.FAILED, JobState.REJECTED)


def count_deferred(reach: Reach, limit: int) -> int:
    """Count the deferred jobs, up to `limit`."""
    return _count([Job.state == JobState.DEFERRED], reach, limit)


def count_waiting_for_credits(reach: Reach, limit: int) -> int:
    """Count the deferred jobs that wait for credits in the provider account, up to `limit`."""
    return _count([_is_queued(), Job.waits_for == ACCOUNT], reach, limit)


def is_any_waiting_for_budget(reach: Reach) -> bool:
    """Whether a budget holds up a deferred job. Others wait for credits, for a duplicate or for their turn."""
    return _count([_is_queued(), Job.waits_for != ACCOUNT], reach, 1) > 0


def _is_queued() -> Any:
    return (Job.state == JobState.DEFERRED) & Job.queue_rank.is_null(False)


def count_unresolved(since: datetime, reach: Reach, limit: int) -> int:
    """Count the failed and rejected jobs created from `since` on whose document has no later job, up to `limit`."""
    return _count([Job.state.in_(UNSUCCESSFUL), Job.created_at >= since, ~_has_later_job()], reach, limit)


def find_retried(jobs: Sequence[Job]) -> set[UUID]:
    """Those of the jobs that failed or were rejected, and whose document has a later job."""
    return _find_among([job.job_id for job in jobs if job.state in UNSUCCESSFUL], _has_later_job)


def find_replaced(jobs: Sequence[Job]) -> set[UUID]:
    """Those of the jobs that ended without some pages, and whose document has a later job that completed."""
    with_gaps = [job.job_id for job in jobs if job.state in FINAL and (job.truncated or job.failed_pages)]
    return _find_among(with_gaps, partial(_has_later_job, JobState.COMPLETED))


def _find_among(job_ids: Sequence[UUID], condition: Callable[[], Any]) -> set[UUID]:
    if not job_ids:
        return set()
    with reading():
        return {job.job_id for job in Job.select(Job.job_id).where(Job.job_id.in_(job_ids), condition())}


def _has_later_job(state: JobState | None = None) -> Any:
    later: Any = Job.alias()
    query = later.select(later.job_id).where(later.document == Job.document, later.created_at > Job.created_at)
    return fn.EXISTS(query if state is None else query.where(later.state == state))


def _count(conditions: list[Any], reach: Reach, limit: int) -> int:
    query: Any = Job.select(SQL("1")).where(*conditions, Job.erased_at.is_null())
    with reading(), without_plan_cache():
        return int(few_within(query, reach).limit(limit).count())


def few_within(query: Any, reach: Reach) -> Any:
    """Limit a query to a reach, where its other conditions leave few jobs."""
    # Written as expressions, so that neither the tenant's nor the user's much longer index is walked.
    if reach.tenant is not None:
        query = query.where(Job.tenant.concat("") == reach.tenant)
    if reach.user_id is not None:
        own = Document.select(fn.count(SQL("*"))).where(
            Document.document_id == Job.document, Document.user_id == reach.user_id
        )
        query = query.where(fn.coalesce(own, 0) > 0)
    return query
