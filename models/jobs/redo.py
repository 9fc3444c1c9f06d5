"""Doing again what the local parser stood in for, or what ended without a result."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID, uuid4

from peewee import fn

from domain.errors import OrderConflict
from domain.job.states import ATTEMPT_FINAL, JobState, Provenance
from domain.settings import Mode
from domain.wire.dead_letters import MALFORMED_SUBMISSION
from models.db.database import reading, transaction
from models.jobs.attempts import active_attempt
from models.jobs.records import get_job, latest_job, lock_document, record
from models.outbox.job_webhooks import add_webhooks, webhooks_of
from models.tables import Attempt, Document, Job

_NEWEST: Final = (Job.created_at.desc(), Job.job_id.desc())
WITHOUT_RESULT: Final = (JobState.FAILED, JobState.REJECTED, JobState.CANCELLED)
"""How a job may end so that its document can be ordered again once more."""


def find_fallback_jobs(limit: int) -> Sequence[Job]:
    """Completed jobs whose result the local parser made, and which were not ordered again, oldest first."""
    later: Any = Job.alias()
    may_be_paid = Attempt.select().where(Attempt.job == later.job_id, Attempt.state.not_in(list(ATTEMPT_FINAL)))
    redone = later.select().where(
        later.document == Job.document,
        later.created_at > Job.created_at,
        later.state.not_in(WITHOUT_RESULT) | fn.EXISTS(may_be_paid),
    )
    query = (
        Job.select(Job, Document)
        .join(Document)
        .where(
            Job.state == JobState.COMPLETED,
            Job.provenance == Provenance.MOCK,
            Document.deleted_at.is_null(),
            ~fn.EXISTS(redone),
        )
    )
    with reading():
        return list(query.order_by(Job.created_at, Job.job_id).limit(limit))


def create_redo(job: Job, *, who: str, now: datetime, due_at: datetime) -> UUID | None:
    """Order a job's document again, for real; None if that was done already, may still be paid for, or it is deleted.

    The earlier job stays as it is; the new one is held in the budget of the same token.
    """
    why = f"re-parse of job {job.job_id} with LlamaParse"
    with transaction():
        if lock_document(job.document_id).deleted_at is not None:
            return None
        last = latest_job(job.document_id) or job
        if last.job_id != job.job_id and (last.state not in WITHOUT_RESULT or active_attempt(last.job_id)):
            return None
        return _resubmit(job, Mode.REAL, last=last, who=who, token=job.token, why=why, now=now, due_at=due_at)


def create_retry(job: Job, *, who: str, token: str | None, now: datetime, due_at: datetime) -> Job:
    """Order a job's document again after it ended without a result; who asks twice gets the same new job.

    Whichever of its jobs is named: a document has one at a time.

    Args:
        token: the name of the one that asks, whose budget holds the new job; None for a message.

    Raises:
        OrderConflict: it has not ended, has a result, stands for a malformed order, its document was deleted, or its
            last attempt is still open at the provider: then what that costs is not known yet, and paying once more
            could be paying twice.
    """
    if job.state not in WITHOUT_RESULT:
        problem = "already has a result" if job.state == JobState.COMPLETED else f"is still in progress ({job.state})"
        raise OrderConflict(f"The job {problem}, so there is nothing to retry.", reason="nothing_to_retry")
    if job.reason == MALFORMED_SUBMISSION:
        raise OrderConflict(
            "The submit message was malformed and cannot be retried. Fix it and submit it again.",
            reason="nothing_to_retry",
        )
    with transaction():
        if lock_document(job.document_id).deleted_at is not None:
            raise OrderConflict(
                "The document was deleted. Submit it again with a new document_id.", reason="document_deleted"
            )
        last = latest_job(job.document_id) or job
        if last.state not in WITHOUT_RESULT:
            return get_job(last.job_id)
        _check_no_open_attempt(last)
        mode = None if job.mode is None else Mode(job.mode)
        why = f"retry of job {last.job_id}"
        job_id = _resubmit(last, mode, last=last, who=who, token=token, why=why, now=now, due_at=due_at)
        add_webhooks(get_job(job_id), webhooks_of(last.job_id), now)
        return get_job(job_id)


def _check_no_open_attempt(job: Job) -> None:
    if active_attempt(job.job_id) is not None:
        raise OrderConflict(
            "The job's last attempt is still open at the provider, so a retry could be billed twice. Try again later.",
            reason="attempt_open",
        )


def _resubmit(
    job: Job, mode: Mode | None, *, last: Job, who: str, token: str | None, why: str, now: datetime, due_at: datetime
) -> UUID:
    job_id = uuid4()
    with transaction():
        Job.insert(
            job_id=job_id,
            document=job.document_id,
            tenant=job.tenant,
            state=JobState.RECEIVED,
            tier=job.tier,
            options=job.options,
            tags=job.tags,
            priority=job.priority,
            mode=mode,
            redoes=job.job_id,
            correlation_id=job.correlation_id,
            callback_url=job.callback_url,
            user_metadata=job.user_metadata,
            reader_format=job.reader_format,
            token=token,
            due_at=due_at,
            # A document's last job is told by its time, and a clock may go back.
            created_at=max(now, last.created_at + timedelta(microseconds=1)),
            updated_at=now,
        ).execute()
        record(job_id, None, JobState.RECEIVED, who=who, why=why, at=now)
    return job_id


def job_with_result(job: Job) -> Job:
    """The job, or the one that has done it again: its result is in the place of the earlier one."""
    is_replaced = job.provenance == Provenance.MOCK or job.state in WITHOUT_RESULT
    return (find_replacement(job) or job) if is_replaced else job


def find_replacement(job: Job) -> Job | None:
    """The last job that did a job's document again and completed, with its document; None if there is none."""
    with reading():
        found: Job | None = (
            Job.select(Job, Document)
            .join(Document)
            .where(
                Job.document == job.document_id,
                Job.redoes.is_null(False),
                Job.job_id != job.job_id,
                Job.state == JobState.COMPLETED,
            )
            .order_by(*_NEWEST)
            .limit(1)
            .get_or_none()
        )
    return found
