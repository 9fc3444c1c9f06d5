"""The same work ordered again: it waits for the order that does it, and gets a copy of the result."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from peewee import fn

from domain.job.states import ATTEMPT_FINAL, AttemptState, JobState, Provenance
from domain.settings import Settings
from models.db.compiled_queries import Prepared
from models.db.database import database, is_postgres, reading
from models.jobs.records import WAITING, message_columns
from models.tables import Attempt, Document, Job

NO_JOB: Final = UUID(int=0)
LEADING: Final = (
    JobState.RESERVED,
    JobState.SUBMITTING,
    JobState.IN_DOUBT,
    JobState.PARSING,
    JobState.INGESTING,
)
"""States in which a job does its work; once it leaves them, its twins are due (`models.jobs.records.step`)."""


_RESULT: Final[Prepared[Job]] = Prepared(
    lambda work_key, job_id, since: (
        Job.select(Job, Document)
        .join(Document)
        .where(
            Job.work_key == work_key,
            Job.job_id != job_id,
            Job.state == JobState.COMPLETED,
            Job.provenance.in_([Provenance.REAL, Provenance.CACHED]),
            # A copy is as old as what it is a copy of.
            Job.reused_from.is_null(),
            Job.finished_at >= since,
            ~Job.truncated,
            Document.deleted_at.is_null(),
        )
        .order_by(Job.finished_at.desc())
        .limit(1)
    ),
    Job.work_key,
    Job.job_id,
    Job.finished_at,
)


def _in_progress(work_key: Any, job_id: Any, since: Any) -> Any:
    # One that may be paid for leads until it has ended; one that was never sent, while it comes on.
    leads = Job.state.in_(LEADING) & ((Job.state != JobState.RESERVED) | (Job.updated_at >= since))
    # What the local parser makes is of no use to who wants it for real.
    mocked = Attempt.select(Attempt.attempt_id).where(
        Attempt.job == Job.job_id, Attempt.state.not_in(list(ATTEMPT_FINAL)), Attempt.provenance == Provenance.MOCK
    )
    query = Job.select(Job.job_id).where(Job.work_key == work_key, Job.job_id != job_id, leads)
    return query.where(~fn.EXISTS(mocked)).limit(1)


def _leader(work_key: Any, job_id: Any, since: Any) -> Any:
    query = _in_progress(work_key, job_id, since)
    return query.for_update("FOR SHARE") if is_postgres() else query


_IN_PROGRESS: Final[Prepared[Job]] = Prepared(_in_progress, Job.work_key, Job.job_id, Job.updated_at)
_LEADER: Final[Prepared[Job]] = Prepared(_leader, Job.work_key, Job.job_id, Job.updated_at)


def find_result(job: Job, since: datetime) -> Job | None:
    """The latest job, finished since a moment, with the provider's untruncated result of the same work; or None."""
    if job.work_key is None:
        return None
    with reading():
        return _RESULT.first(job.work_key, job.job_id, since)


def completed_work_keys(work_keys: Sequence[str], since: datetime) -> set[str]:
    """Those of some works that a job has done since a moment; `find_result` decides who may have its result."""
    query: Any = Job.select(Job.work_key).where(
        Job.work_key.in_(list(work_keys)), Job.state == JobState.COMPLETED, Job.finished_at >= since, ~Job.truncated
    )
    with reading():
        return {work_key for (work_key,) in query.distinct().tuples()}


def find_leader(job: Job, since: datetime) -> UUID | None:
    """The job that does the same work now; None if nobody does. Call it in the admission step.

    On PostgreSQL it can't end before the transaction does: then it finds whom it must wake.

    Args:
        since: who was not sent, and has not come on since then, is no leader: it may never go.
    """
    if job.work_key is None:
        return None
    with reading():
        found = _LEADER.first(job.work_key, job.job_id, since)
    return None if found is None else found.job_id


def find_duplicate(work_key: str, settings: Settings, now: datetime, *, exclude: UUID = NO_JOB) -> UUID | None:
    """The job of which an order of this work would get a copy: its result is there, or is being made.

    It locks nothing, so that it is a moment old: admission decides.

    Args:
        besides: a job whose own work does not count.
    """
    with reading():
        # First who does it, then what was done: so none who ends in between is missed.
        found = _IN_PROGRESS.first(work_key, exclude, now - timedelta(seconds=settings.stuck_after_seconds))
        found = found or _RESULT.first(work_key, exclude, now - timedelta(seconds=settings.reuse_seconds))
    return None if found is None else found.job_id


_MAY_BE_PAID: Final = (AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT, AttemptState.COMPLETED)
_NAMED_BY_WEBHOOK: Final[Any] = (Attempt.state == AttemptState.NEVER_MADE) & Attempt.told_of.is_null(False)
_ABANDONED: Final[Prepared[Attempt]] = Prepared(
    lambda work_key, document_id, since: (
        Attempt.select()
        .join(Job)
        .where(
            Job.work_key == work_key,
            Job.document != document_id,
            Job.state.in_([JobState.CANCELLED, JobState.FAILED]),
            Job.finished_at >= since,
            Attempt.provenance == Provenance.REAL,
            Attempt.state.in_(_MAY_BE_PAID) | _NAMED_BY_WEBHOOK,
        )
        .order_by(Attempt.created_at)
    ),
    *(Job.work_key, Job.document, Job.finished_at),
)


def abandoned_attempts(job: Job, since: datetime) -> Sequence[Attempt]:
    """What other documents' orders of the same work, cancelled or given up since a moment, may have paid for."""
    if job.work_key is None:
        return ()
    with reading():
        return _ABANDONED.rows(job.work_key, job.document_id, since)


def lock_work_key(job: Job) -> None:
    """Until the open transaction ends nobody else claims a paid call for the same work."""
    if is_postgres() and job.work_key is not None:
        database.run_sql("SELECT pg_advisory_xact_lock(%s)", (int(job.work_key[:15], 16),))


def wait_for_duplicate(job: Job, leader_id: UUID, due_at: datetime) -> None:
    """Take a waiting job out of the queue until its twin has ended. Call it in the admission step."""
    message = "Waiting for another job with the same document and options."
    if Job.get_by_id(leader_id).tenant == job.tenant:
        message = f"{message} To start this job instead, cancel job {leader_id}."
    changes = {"turn": None, "twin_of": leader_id, "due_at": due_at, **message_columns(message)}
    Job.update(**changes).where(Job.job_id == job.job_id, Job.state.in_(WAITING)).execute()


def disable_reuse(job_id: UUID | None) -> None:
    """A job's result is not used again. Call it in a transaction."""
    if job_id is not None:
        Job.update(work_key=None).where(Job.job_id == job_id).execute()
