"""Finds what the other jobs with a job's work key have stored, are paying for, or have abandoned."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Final, NamedTuple
from uuid import UUID

from peewee import JOIN, fn

from domain.job.coverage import needed_pages
from domain.job.duplicates import submission_tag, work_key_for
from domain.job.plan import KnownPages
from domain.job.sharing import known_pages
from domain.job.states import ATTEMPT_FINAL, AttemptState, JobState, Provenance
from domain.settings import Routing, Settings
from models.db.compiled_queries import Prepared, padded
from models.db.database import advisory_lock, is_postgres, reading, writing
from models.db.rows import build_row, fields_of
from models.tables import Attempt, Document, Job

LEADING: Final = (
    JobState.RESERVED,
    JobState.SUBMITTING,
    JobState.IN_DOUBT,
    JobState.PARSING,
    JobState.INGESTING,
)
"""The states of a job with an open attempt. When it leaves them, the jobs that wait for it become due."""
_ABANDONING: Final = (JobState.CANCELLED, JobState.FAILED)
_MAY_BE_PAID: Final = (AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT, AttemptState.COMPLETED)


class Duplicates(NamedTuple):
    """What other jobs have done about the same work.

    Attributes:
        known: their pages, newest job first.
        may_have_abandoned: False if `abandoned_attempts` would find none.
    """

    known: Sequence[KnownPages] = ()
    may_have_abandoned: bool = False


def work_key_of(job: Job, settings: Settings, upload_name: str) -> str | None:
    """A job's work key; None if reuse is off or the document is not fetched yet."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    return work_key_for(settings, document.raw_sha256, upload_name, job.tier, job.options, job.tenant)


def job_fingerprint(job: Job) -> str | None:
    """Return the fingerprint of a job's submission, or None until its document is fetched."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    # It identifies the submission, which no upgrade changes.
    options = {**job.options, "routing": "auto"} if job.routing == Routing.AUTO else job.options
    return submission_tag(document.raw_sha256, document.filename, job.tier, options, job.tenant)


def find_duplicates(job: Job, settings: Settings, now: datetime) -> Duplicates:
    """Find the other jobs with the same work key. One statement, so a job that is storing a part is not missed."""
    if job.work_key is None or not settings.reuse_seconds:
        return Duplicates()
    finished_since = now - timedelta(seconds=settings.reuse_seconds)
    active_since = now - timedelta(seconds=settings.stuck_after_seconds)
    with reading():
        rows = _DUPLICATES.rows(job.work_key, job.job_id, finished_since, active_since)
    known = []
    may_have_abandoned = False
    for row in rows:
        other = build_row(Job, dict(zip(_JOB, row, strict=False)))
        columns = dict(zip(_ATTEMPT, row[len(_JOB) :], strict=True))
        attempt = build_row(Attempt, columns) if columns["attempt_id"] else None
        known.append(known_pages(job, other, attempt))
        may_have_abandoned |= other.state in _ABANDONING
    return Duplicates(known, may_have_abandoned)


def _duplicates(work_key: Any, job_id: Any, finished_since: Any, active_since: Any) -> Any:
    is_worth_waiting_for = (
        (Attempt.job == Job.job_id)
        & Attempt.state.not_in(list(ATTEMPT_FINAL))
        & Job.state.in_(LEADING)
        # An attempt that may be paid for counts until it ends. An unsent one counts only while it makes progress.
        & ((Job.state != JobState.RESERVED) | (Job.updated_at >= active_since))
        # A local result is of no use to a job that wants the provider's.
        & (Attempt.provenance != Provenance.MOCK)
    )
    sent: Any = Attempt.alias()
    was_sent = fn.EXISTS(sent.select(sent.number).where(sent.job == Job.job_id, _may_be_paid(sent)))
    has_abandoned = Job.state.in_(_ABANDONING) & was_sent
    # Not a join: until a new database has statistics, PostgreSQL would repeat the whole search for every document.
    deleted = Document.select(Document.document_id).where(
        Document.document_id == Job.document, Document.deleted_at.is_null(False)
    )
    query = Job.select(Job, Attempt).join(Attempt, JOIN.LEFT_OUTER, on=is_worth_waiting_for)
    query = query.where(
        Job.work_key == work_key,
        Job.job_id != job_id,
        Job.finished_at.is_null() | (Job.finished_at >= finished_since),
        ~fn.EXISTS(deleted),
        _has_pages() | Attempt.attempt_id.is_null(False) | has_abandoned,
    )
    return query.order_by(Job.created_at.desc(), Job.job_id).tuples()


def _has_pages() -> Any:
    """Leaves out the jobs that certainly have nothing to copy, such as thousands of copies of one result."""
    is_original = (Job.state == JobState.COMPLETED) & Job.reused_from.is_null() & (Job.copied_pages == 0)
    is_from_provider = Job.provenance.not_in([Provenance.MOCK, Provenance.LOCAL])
    return (Job.own_pages != "") | (is_original & is_from_provider)


def _may_be_paid(attempt: Any) -> Any:
    named_by_webhook = (attempt.state == AttemptState.NEVER_MADE) & attempt.hinted_job_id.is_null(False)
    return (attempt.provenance == Provenance.REAL) & (attempt.state.in_(_MAY_BE_PAID) | named_by_webhook)


def lock_leader(job_id: UUID) -> bool:
    """Keep a job from ending before this transaction does, so that it wakes a job that begins to wait for it.

    Returns False if it has no open attempt any more.
    """
    return _LOCK_LEADER.first(job_id) is not None


def _lock_leader(job_id: Any) -> Any:
    query: Any = Job.select(Job.job_id).where(Job.job_id == job_id, Job.state.in_(LEADING)).tuples()
    return query.for_update("FOR SHARE") if is_postgres() else query


def _abandoned(work_key: Any, document_id: Any, since: Any) -> Any:
    query = Attempt.select(Attempt, Job).join(Job).order_by(Attempt.created_at)
    return query.where(
        Job.work_key == work_key,
        Job.document != document_id,
        Job.state.in_(_ABANDONING),
        Job.finished_at >= since,
        _may_be_paid(Attempt),
    )


_JOB: Final = list(fields_of(Job))
_ATTEMPT: Final = list(fields_of(Attempt))
_DUPLICATES: Final[Prepared[tuple[Any, ...]]] = Prepared(
    _duplicates, Job.work_key, Job.job_id, Job.finished_at, Job.updated_at
)
_LOCK_LEADER: Final[Prepared[tuple[UUID]]] = Prepared(_lock_leader, Job.job_id)
_ABANDONED: Final[Prepared[Attempt]] = Prepared(_abandoned, Job.work_key, Job.document, Job.finished_at)


def keys_with_pages(jobs: Sequence[Job], settings: Settings, now: datetime) -> set[str]:
    """Those of the jobs' work keys under which another job may have pages to copy."""
    keys = [job.work_key for job in jobs if job.work_key is not None]
    if not keys or not settings.reuse_seconds:
        return set()
    since = now - timedelta(seconds=settings.reuse_seconds)
    wanted = padded(keys)
    with reading():
        holders = _holders(len(wanted)).rows(since, *wanted)
    waiting = {(job.work_key, job.job_id) for job in jobs}
    return {key for key, job_id in holders if (key, job_id) not in waiting or keys.count(key) > 1}


@cache
def _holders(key_count: int) -> Prepared[tuple[str, UUID]]:
    def build(since: Any, *keys: Any) -> Any:
        is_reusable = Job.finished_at.is_null() | (Job.finished_at >= since)
        return Job.select(Job.work_key, Job.job_id).where(Job.work_key.in_(keys), is_reusable, _has_pages()).tuples()

    return Prepared(build, Job.finished_at, *[Job.work_key] * key_count)


def _deferred(work_key: Any, job_id: Any) -> Any:
    return Job.select().where(
        Job.work_key == work_key,
        Job.finished_at.is_null(),
        Job.state == JobState.DEFERRED,
        Job.turn.is_null(False),
        Job.job_id != job_id,
    )


_DEFERRED: Final[Prepared[Job]] = Prepared(_deferred, Job.work_key, Job.job_id)


def deferred_jobs_helped_by(job: Job) -> list[UUID]:
    """The jobs that wait for budget, and can copy some of their pages from what `job` has stored by now."""
    if job.work_key is None:
        return []
    with reading():
        deferred = _DEFERRED.rows(job.work_key, job.job_id)
        source = Job.get_or_none(Job.job_id == job.job_id, _has_pages()) if deferred else None
    if source is None:
        return []
    return [other.job_id for other in deferred if known_pages(other, source, None).stored & needed_pages(other)]


def abandoned_attempts(job: Job, since: datetime) -> Sequence[Attempt]:
    """Possibly paid attempts of other documents' duplicates that were cancelled or failed after `since`."""
    if job.work_key is None:
        return ()
    with reading():
        return _ABANDONED.rows(job.work_key, job.document_id, since)


def completed_attempts(job: Job) -> Sequence[Attempt]:
    """The attempts of other documents with the same work key that may have made some of a job's pages, newest first."""
    if job.work_key is None:
        return ()
    query = Attempt.select(Attempt, Job).join(Job).order_by(Attempt.created_at.desc())
    query = query.where(
        Job.work_key == job.work_key,
        Job.document != job.document_id,
        Attempt.state == AttemptState.COMPLETED,
        Attempt.provider_job_id.is_null(False),
        Attempt.created_at <= job.updated_at,
    )
    with reading():
        return list(query)


def lock_work_key(job: Job) -> None:
    """Keep other transactions from claiming a create call for the same work until this one ends."""
    if job.work_key is not None:
        advisory_lock(int(job.work_key[:15], 16))


def stop_sharing_pages(source: Job) -> None:
    """Stop offering a result page by page, unless it has changed since `source` was read."""
    with writing():
        Job.update(own_pages="", absent_from=None).where(*_is_unchanged(source)).execute()


def stop_sharing_result(source: Job) -> None:
    """Stop offering a result that is lost, unless it has changed since `source` was read."""
    if source.state != JobState.COMPLETED:
        stop_sharing_pages(source)  # Its key still leads to its attempts, whose results the provider may have.
        return
    with writing():
        Job.update(work_key=None).where(*_is_unchanged(source)).execute()


def _is_unchanged(job: Job) -> tuple[Any, ...]:
    same_archive = Job.archive_bytes.is_null() if job.archive_bytes is None else Job.archive_bytes == job.archive_bytes
    return Job.job_id == job.job_id, Job.parsed_path == job.parsed_path, same_archive
