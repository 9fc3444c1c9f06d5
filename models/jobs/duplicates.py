"""Finds what the other jobs with a job's work key have stored, are paying for, or have abandoned."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Final, NamedTuple
from uuid import UUID

from peewee import JOIN, OP, SQL, Expression, Select, fn

from domain.job.coverage import needed_pages, offer_of, wanted_pages
from domain.job.duplicates import WorkKeys, owner, submission_tag, work_keys_for
from domain.job.events import SharingEnded
from domain.job.offers import Parse
from domain.job.page_sets import PageSet
from domain.job.plan import KnownPages
from domain.job.sharing import Freshness, abandoned_since, known_pages
from domain.job.states import ATTEMPT_FINAL, AttemptState, JobState, Provenance
from domain.settings import Routing, Settings
from models.db.compiled_queries import Prepared, padded
from models.db.database import advisory_lock, is_postgres, reading
from models.db.rows import build_row, fields_of
from models.lifecycle import Environment, apply
from models.tables import Attempt, Document, Job

LEADING: Final = (
    JobState.RESERVED,
    JobState.SUBMITTING,
    JobState.IN_DOUBT,
    JobState.PARSING,
    JobState.INGESTING,
)
"""The states of a job with an open attempt. When it leaves them, the jobs that wait for it become due."""
MAX_SHARED_JOBS: Final = 50
"""How many of its user's newest shared jobs a private job looks at. Repeats of a file are copies of each other."""
_ABANDONING: Final = (JobState.CANCELLED, JobState.FAILED)
_MAY_BE_PAID: Final = (AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT, AttemptState.COMPLETED)


# Literally the expressions and conditions of the indexes `job_by_offer` and `job_of_incomplete_work`.
_NO_OFFER: Final = SQL("''")
_COMPLETED: Final = SQL("'completed'")
_ONE: Final[Any] = SQL("1")


class Duplicates(NamedTuple):
    """What other jobs have done about the same work.

    Attributes:
        known: their pages, oldest job first.
        may_have_abandoned: False if `abandoned_attempts` would find none.
    """

    freshness: Freshness
    known: Sequence[KnownPages] = ()
    may_have_abandoned: bool = False


def work_keys_of(job: Job, settings: Settings, upload_name: str) -> WorkKeys:
    """A job's keys. It has none if reuse is off or the document is not fetched yet."""
    sha256 = job.document.raw_sha256
    if sha256 is None:
        return WorkKeys()
    return work_keys_for(settings, sha256, upload_name, job.tier, job.options, job.tenant, _private_user(job))


def job_fingerprint(job: Job) -> str | None:
    """Return the fingerprint of a job's submission, or None until its document is fetched."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    # It identifies the submission, which no upgrade changes.
    options = {**job.options, "routing": "auto"} if job.routing is Routing.AUTO else job.options
    return submission_tag(
        document.raw_sha256, document.filename, job.tier, options, owner(job.tenant, _private_user(job))
    )


def _private_user(job: Job) -> UUID | None:
    return job.document.user_id if job.is_private else None


def find_duplicates(job: Job, settings: Settings, now: datetime) -> Duplicates:
    """Find the other jobs with the same work key. One statement, so a job that is storing a part is not missed."""
    return _find_under_key(job.work_key, job, settings, now)


def _find_under_key(work_key: str | None, job: Job, settings: Settings, now: datetime) -> Duplicates:
    freshness = Freshness(now, settings.reuse_seconds)
    if work_key is None or settings.reuse_seconds == 0:
        return Duplicates(freshness)
    ended_since = abandoned_since(now, settings.reuse_seconds)
    active_since = now - timedelta(seconds=settings.stuck_after_seconds)
    with reading():
        rows = _DUPLICATES.rows(work_key, job.job_id, ended_since, active_since)
    found = [_job_and_attempt(row) for row in rows]
    if job.is_private:
        found += [(own, None) for own in _shared_jobs_of_same_user(job, settings)]
    others = []
    retirements: list[Parse] = []
    for other, attempt in found:
        if other.retired_key is not None:
            retirements += offer_of(other).parses
        else:
            others.append((other, attempt))
    freshness = replace(freshness, retirements=retirements)
    known = [pages for other, attempt in others for pages in known_pages(job, other, attempt, freshness)]
    return Duplicates(freshness, known, may_have_abandoned=any(other.state in _ABANDONING for other, _ in others))


def _job_and_attempt(row: Sequence[Any]) -> tuple[Job, Attempt | None]:
    job = build_row(Job, dict(zip(_JOB, row, strict=False)))
    columns = dict(zip(_ATTEMPT, row[len(_JOB) :], strict=True))
    return job, build_row(Attempt, columns) if columns["attempt_id"] else None


def _shared_jobs_of_same_user(job: Job, settings: Settings) -> Sequence[Job]:
    """The jobs with pages for a private job that its user submitted with a token that is not private."""
    document = job.document
    # A job that an earlier release has priced lacks the key. Most files are uploaded under their own name.
    shared_key = job.shared_key or work_keys_of(job, settings, document.filename).shared
    is_own = (Document.user_id == document.user_id) & (Job.tenant == job.tenant)
    query = Job.select().join(Document).where(_is_about(Job, shared_key), Job.offer_key > _NO_OFFER, is_own)
    with reading():
        return list(query.order_by(Job.created_at.desc(), Job.job_id).limit(MAX_SHARED_JOBS))


def has_fresh_pages(job: Job, settings: Settings, now: datetime) -> bool:
    """True if a new job would still get the provider's pages that this job has."""
    offer = offer_of(job)
    return find_duplicates(job, settings, now).freshness.usable_pages(offer) == offer.pages


def has_retired_pages(job: Job, settings: Settings, now: datetime) -> bool:
    """True if another job has asked with `disable_cache` for a page of this completed job since it was parsed.

    Unlike `has_fresh_pages`, it ignores the pages' age.
    """
    freshness = _find_under_key(job.work_key or job.retired_key, job, settings, now).freshness
    offer = offer_of(job)
    existing = wanted_pages(job) - offer.absent
    # The local parser's stand-ins are in no offer. Pages that routing kept are left out: they would be kept again.
    stand_ins = existing if job.provenance == Provenance.STAND_IN else PageSet.parse(job.fallback_pages)
    parses = [*offer.only(existing).parses, Parse(stand_ins, job.finished_at or now)]
    # A job avoids what was retired before it. If the provider's cache gave it the replacement, that is dated earlier.
    return any(parse.pages & freshness.retired_since(max(parse.at, job.created_at)) for parse in parses)


def _duplicates(work_key: Any, job_id: Any, ended_since: Any, active_since: Any) -> Any:
    is_worth_waiting_for = (
        (Attempt.job == Job.job_id)
        & Attempt.state.not_in(list(ATTEMPT_FINAL))
        & Job.state.in_(LEADING)
        # An attempt that may be paid for counts until it ends. An unsent one counts only while it makes progress.
        & ((Job.state != JobState.RESERVED) | (Job.updated_at >= active_since))
        # A local result is of no use to a job that wants the provider's.
        & (Attempt.provenance != Provenance.STAND_IN)
    )
    offer_keys = _offer_keys(work_key)
    found = _newest_offers(work_key, offer_keys) + _leading(work_key) + _one_abandoning(work_key, job_id, ended_since)
    # Without statistics, PostgreSQL would join a subquery with the whole table, but it looks up an array's ids.
    is_found = Job.job_id == fn.ANY(fn.ARRAY(found)) if is_postgres() else Job.job_id.in_(found)
    query = Job.select(Job, Attempt).join(Attempt, JOIN.LEFT_OUTER, on=is_worth_waiting_for)
    return (
        query.where(is_found, Job.job_id != job_id).order_by(Job.created_at, Job.job_id).with_cte(offer_keys).tuples()
    )


def _offer_keys(work_key: Any) -> Any:
    """The distinct offer keys of some work. Each takes one step in the index, however many copies have it."""

    def first_after(previous: Any) -> Any:
        job: Any = Job.alias()
        later = job.select(job.offer_key).where(_is_about(job, work_key), job.offer_key > previous)
        return later.order_by(job.offer_key).limit(_ONE)

    keys: Any = Select(columns=[first_after(_NO_OFFER)]).cte("offer_keys", recursive=True, columns=["offer_key"])
    following = Select(from_list=[keys], columns=[first_after(keys.c.offer_key)])
    return keys.union_all(following.where(keys.c.offer_key.is_null(False)))


def _newest_offers(work_key: Any, offer_keys: Any) -> Any:
    """For each offer key, the job with the newest parse. Of its copies, the first is the one that bought it."""
    job: Any = Job.alias()
    same = job.select(job.job_id).where(_is_about(job, work_key), job.offer_key == offer_keys.c.offer_key)
    newest = same.order_by(job.newest_parse_at.desc(), job.created_at).limit(_ONE)
    return Select(from_list=[offer_keys], columns=[newest])


def _leading(work_key: Any) -> Any:
    job: Any = Job.alias()
    return job.select(job.job_id).where(_is_incomplete(job, work_key), job.state.in_(LEADING))


def _one_abandoning(work_key: Any, job_id: Any, since: Any) -> Any:
    job: Any = Job.alias()
    sent: Any = Attempt.alias()
    was_sent = fn.EXISTS(sent.select(sent.number).where(sent.job == job.job_id, _may_be_paid(sent)))
    has_ended = job.state.in_(_ABANDONING) & (job.finished_at >= since) & (job.job_id != job_id)
    return Select(
        columns=[job.select(job.job_id).where(_is_incomplete(job, work_key), has_ended, was_sent).limit(_ONE)]
    )


def _is_about(job: Any, work_key: Any) -> Any:
    """Whether a job does this work, or retires its results."""
    key = fn.coalesce(job.work_key, job.retired_key)
    return (key == work_key) & key.is_null(False)


def _is_incomplete(job: Any, work_key: Any) -> Any:
    return (job.work_key == work_key) & (job.state != _COMPLETED)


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
        _is_incomplete(Job, work_key),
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


def jobs_with_offers(jobs: Sequence[Job]) -> set[UUID]:
    """Those of the jobs for which another job may have pages to copy."""
    job_ids = [job.job_id for job in jobs if job.work_key is not None]
    if not job_ids:
        return set()
    wanted = padded(job_ids)
    with reading():
        return {job_id for (job_id,) in _with_offers(len(wanted)).rows(*wanted)}


@cache
def _with_offers(job_count: int) -> Prepared[tuple[UUID]]:
    def build(*job_ids: Any) -> Any:
        other: Any = Job.alias()
        has_offer = _is_about(other, Job.work_key) & (other.offer_key > _NO_OFFER) & (other.job_id != Job.job_id)
        first_offer = other.select(other.job_id).where(has_offer).limit(_ONE)
        return Job.select(Job.job_id).where(Job.job_id.in_(job_ids), Expression(first_offer, OP.IS_NOT, None)).tuples()

    return Prepared(build, *[Job.job_id] * job_count)


def _deferred(work_key: Any, job_id: Any) -> Any:
    return Job.select().where(
        _is_incomplete(Job, work_key),
        Job.state == JobState.DEFERRED,
        Job.queue_rank.is_null(False),
        Job.job_id != job_id,
    )


_DEFERRED: Final[Prepared[Job]] = Prepared(_deferred, Job.work_key, Job.job_id)


def deferred_jobs_helped_by(job: Job) -> list[UUID]:
    """The jobs that wait for budget, and can copy some of their pages from what `job` has stored by now."""
    if job.work_key is None:
        return []
    with reading():
        deferred = _DEFERRED.rows(job.work_key, job.job_id)
        source = Job.get_or_none(Job.job_id == job.job_id) if deferred else None
    if source is None:
        return []
    freshness = Freshness(source.updated_at)
    return [
        other.job_id
        for other in deferred
        if any(known.stored & needed_pages(other) for known in known_pages(other, source, None, freshness))
    ]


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
        _is_about(Job, job.work_key),
        Job.retired_key.is_null(),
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


def end_sharing(condition: Any, now: datetime) -> None:
    """Take the work key from the jobs that meet a condition. Call it in a transaction."""
    for job in list(Job.select(Job.job_id).where(condition, Job.work_key.is_null(False))):
        apply(job.job_id, SharingEnded(), Environment(now))
