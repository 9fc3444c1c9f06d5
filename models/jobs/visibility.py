"""Applies a caller's `Reach` to queries of jobs."""

import re
from collections.abc import Collection
from typing import Any, Final
from uuid import UUID

from peewee import fn

from domain.ids import UUID_TEXT
from domain.reach import Reach
from models.db.database import reading
from models.tables import Document, Job

_NAMED_JOB: Final = re.compile(rf"\bjob ({UUID_TEXT.pattern})")


def within(query: Any, reach: Reach) -> Any:
    """Limit a query that selects from or joins `Job` to the jobs in reach."""
    if reach.tenant is not None:
        query = query.where(Job.tenant == reach.tenant)
    if reach.user_id is not None:
        owned: Any = Document.alias()
        query = query.where(Job.document.in_(owned.select(owned.document_id).where(owned.user_id == reach.user_id)))
    return query


def one_within(query: Any, job: Any, reach: Reach) -> Any:
    """Like `within`, for a subquery that selects one row of `job`, an alias of `Job`, by its key.

    Such a subquery runs for many rows, and `within` would make SQLite read all of a user's documents each time.
    """
    if reach.tenant is not None:
        query = query.where(job.tenant == reach.tenant)
    if reach.user_id is not None:
        owned: Any = Document.alias()
        is_own = (owned.document_id == job.document) & (owned.user_id == reach.user_id)
        query = query.where(fn.EXISTS(owned.select(owned.document_id).where(is_own)))
    return query


def hidden_jobs(job_ids: Collection[UUID], reach: Reach) -> set[UUID]:
    """Those of the jobs that a user's token must not hear of, although its job copied from them or waited for them."""
    if reach.user_id is None or not job_ids:
        return set()
    jobs: Any = Job.select(Job.job_id, Job.tenant, Document.user_id).join(Document)
    query = jobs.where(Job.job_id.in_(list(job_ids)))
    with reading():
        return {job_id for job_id, tenant, user_id in query.tuples() if not reach.covers(tenant, user_id)}


def without_hidden_jobs(text: str, reach: Reach) -> str:
    """The text of a history entry, without the ids of `hidden_jobs`."""
    for job_id in hidden_jobs([UUID(named) for named in _NAMED_JOB.findall(text)], reach):
        text = text.replace(f"job {job_id}", "another job")
    return text


def jobs_of_others(batch_id: Any, user_id: UUID) -> Any:
    """Select a batch's jobs that are not a user's. The batch is that user's if there are none."""
    return Job.select(Job.job_id).join(Document).where(Job.batch_id == batch_id, Document.user_id != user_id)
