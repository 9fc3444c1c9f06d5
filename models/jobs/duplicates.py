"""Finds duplicates: jobs with the same work key, which wait for one leader and then copy its result."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple
from uuid import UUID

from peewee import Select, fn

from domain.job.states import ATTEMPT_FINAL, AttemptState, JobState, Provenance
from domain.settings import Settings
from models.db.compiled_queries import Prepared
from models.db.database import advisory_lock, database, is_postgres, reading
from models.tables import Attempt, Document, Job

NO_ID: Final = UUID(int=0)
LEADING: Final = (
    JobState.RESERVED,
    JobState.SUBMITTING,
    JobState.IN_DOUBT,
    JobState.PARSING,
    JobState.INGESTING,
)
"""The states of a job that is doing the work. When it leaves them, its duplicates become due."""
_MAY_BE_PAID: Final = (AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT, AttemptState.COMPLETED)


class Duplicates(NamedTuple):
    """What other jobs have done about the same work.

    Attributes:
        result_id: the latest job with a reusable result.
        leader_id: a job that is doing the work now.
        has_abandoned: whether `abandoned_attempts` would find any.
    """

    result_id: UUID | None = None
    leader_id: UUID | None = None
    has_abandoned: bool = False

    @property
    def job_id(self) -> UUID | None:
        """A job whose result can be copied, now or when it ends."""
        return self.leader_id or self.result_id


def find_duplicates(
    work_key: str | None, settings: Settings, now: datetime, *, job: Job | None = None, lock_leader: bool = False
) -> Duplicates:
    """Find the duplicates of some work, other than `job`. One statement, so a job that is completing is not missed.

    Args:
        lock_leader: keep the leader from ending before the transaction does, so that it wakes a job that waits for it.
    """
    if work_key is None or not settings.reuse_seconds:
        return Duplicates()
    job_id, document_id = (NO_ID, NO_ID) if job is None else (job.job_id, job.document_id)
    finished_since = now - timedelta(seconds=settings.reuse_seconds)
    active_since = now - timedelta(seconds=settings.stuck_after_seconds)
    with reading():
        while True:
            [(*ids, has_abandoned)] = _DUPLICATES.rows(work_key, job_id, document_id, finished_since, active_since)
            result_id, leader_id = map(Job.job_id.python_value, ids)
            if leader_id is None or not lock_leader or _LOCK_LEADER.first(leader_id):
                return Duplicates(result_id, leader_id, bool(has_abandoned))


def _duplicates(work_key: Any, job_id: Any, document_id: Any, finished_since: Any, active_since: Any) -> Any:
    others = Job.select(Job.job_id).where(Job.work_key == work_key, Job.job_id != job_id).limit(1)
    result = others.join(Document).where(
        Job.state == JobState.COMPLETED,
        Job.provenance.in_([Provenance.REAL, Provenance.CACHED, Provenance.MIXED]),
        Job.fallback_pages.is_null(),
        # Only originals count, so that copying does not extend the reuse period.
        Job.reused_from.is_null(),
        Job.finished_at >= finished_since,
        ~Job.truncated,
        Document.deleted_at.is_null(),
    )
    is_local = Attempt.select(Attempt.attempt_id).where(
        Attempt.job == Job.job_id, Attempt.state.not_in(list(ATTEMPT_FINAL)), Attempt.provenance == Provenance.MOCK
    )
    leader = others.where(
        _leads(),
        # A job that may be paid for leads until it ends. An unsent job leads only while it makes progress.
        (Job.state != JobState.RESERVED) | (Job.updated_at >= active_since),
        # A local result is of no use to a job that wants the provider's.
        ~fn.EXISTS(is_local),
    )
    abandoned = _abandoned(work_key, document_id, finished_since).order_by()
    columns = [result.order_by(Job.finished_at.desc()), leader, fn.EXISTS(abandoned)]
    return Select(columns=columns).bind(database).tuples()


def _leads() -> Any:
    """A job that waits for budget between two ranges is still doing the work."""
    return Job.state.in_(LEADING) | ((Job.state == JobState.DEFERRED) & (Job.paid_pages > 0))


def _lock_leader(job_id: Any) -> Any:
    query: Any = Job.select(Job.job_id).where(Job.job_id == job_id, _leads()).tuples()
    return query.for_update("FOR SHARE") if is_postgres() else query


def _abandoned(work_key: Any, document_id: Any, since: Any) -> Any:
    named_by_webhook = (Attempt.state == AttemptState.NEVER_MADE) & Attempt.hinted_job_id.is_null(False)
    query = Attempt.select().join(Job).order_by(Attempt.created_at)
    return query.where(
        Job.work_key == work_key,
        Job.document != document_id,
        Job.state.in_([JobState.CANCELLED, JobState.FAILED]),
        Job.finished_at >= since,
        Attempt.provenance == Provenance.REAL,
        Attempt.state.in_(_MAY_BE_PAID) | named_by_webhook,
    )


_DUPLICATES: Final[Prepared[tuple[Any, Any, Any]]] = Prepared(
    _duplicates, Job.work_key, Job.job_id, Job.document, Job.finished_at, Job.updated_at
)
_LOCK_LEADER: Final[Prepared[tuple[UUID]]] = Prepared(_lock_leader, Job.job_id)
_ABANDONED: Final[Prepared[Attempt]] = Prepared(_abandoned, Job.work_key, Job.document, Job.finished_at)


def completed_work_keys(work_keys: Sequence[str], since: datetime) -> set[str]:
    """The given keys with a job completed after `since`. Its result may still not be reusable."""
    query: Any = Job.select(Job.work_key).where(
        Job.work_key.in_(list(work_keys)), Job.state == JobState.COMPLETED, Job.finished_at >= since, ~Job.truncated
    )
    with reading():
        return {work_key for (work_key,) in query.distinct().tuples()}


def abandoned_attempts(job: Job, since: datetime) -> Sequence[Attempt]:
    """Possibly paid attempts of other documents' duplicates that were cancelled or failed after `since`."""
    if job.work_key is None:
        return ()
    with reading():
        return _ABANDONED.rows(job.work_key, job.document_id, since)


def lock_work_key(job: Job) -> None:
    """Keep other transactions from claiming a create call for the same work until this one ends."""
    if job.work_key is not None:
        advisory_lock(int(job.work_key[:15], 16))


def disable_reuse(job_id: UUID | None) -> None:
    """Exclude a job's result from reuse. Call it in a transaction."""
    if job_id is not None:
        Job.update(work_key=None).where(Job.job_id == job_id).execute()
