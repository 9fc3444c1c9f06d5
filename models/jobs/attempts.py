"""Queries about attempts, and updates of their bookkeeping columns. `models.lifecycle` changes their state."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import batched
from typing import Any, Final, TypedDict, Unpack
from uuid import UUID

from peewee import JOIN, fn

from domain.errors import NotFound
from domain.job.page_sets import PageSet
from domain.job.states import ATTEMPT_FINAL, AttemptState, JobState, Provenance
from models.db.compiled_queries import Prepared, PreparedUpdate
from models.db.database import reading, writing
from models.db.rows import refresh_row
from models.tables import Attempt, History, Job

_BATCH_SIZE: Final = 500
FILE_GONE: Final = "file_gone"
"""History code: the provider no longer had the attempt's file, so it is uploaded again."""
ACTIVE_STATES: Final = tuple(state for state in AttemptState if state not in ATTEMPT_FINAL)


_BY_ID: Final[Prepared[Attempt]] = Prepared(
    lambda attempt_id: Attempt.select().where(Attempt.attempt_id == attempt_id), Attempt.attempt_id
)
_ACTIVE: Final[Prepared[Attempt]] = Prepared(
    lambda job_id: Attempt.select().where(Attempt.job == job_id, Attempt.state.in_(ACTIVE_STATES)), Attempt.job
)
_OF_JOB: Final[Prepared[Attempt]] = Prepared(
    lambda job_id: Attempt.select().where(Attempt.job == job_id).order_by(Attempt.number), Attempt.job
)
_FIRST_UNSETTLED: Final[Prepared[Any]] = Prepared(
    lambda job_id: Attempt.select(Attempt.number).where(Attempt.job == job_id, Attempt.settled_at.is_null()).limit(1),
    Attempt.job,
)
_BELOW_RESERVATION: Final[Prepared[Any]] = Prepared(
    lambda job_id: (
        Attempt.select(Attempt.number).where(Attempt.job == job_id, Attempt.billed < Attempt.estimate).limit(1)
    ),
    Attempt.job,
)
_UNSETTLED: Final = PreparedUpdate(
    Attempt,
    lambda attempt_id: (Attempt.attempt_id == attempt_id) & Attempt.settled_at.is_null(),
    Attempt.attempt_id,
)


def for_job(job_id: UUID) -> Sequence[Attempt]:
    """A job's attempts, oldest first. At most one is active."""
    with reading():
        return _OF_JOB.rows(job_id)


def for_document(document_id: UUID) -> Sequence[Attempt]:
    """The attempts of all jobs of a document, oldest first."""
    with reading():
        return list(Attempt.select().join(Job).where(Job.document == document_id).order_by(Attempt.created_at))


def active_attempt(job_id: UUID) -> Attempt | None:
    """The job's attempt that has not ended, if there is one."""
    with reading():
        return _ACTIVE.first(job_id)


def get_attempt(attempt_id: UUID) -> Attempt:
    """An attempt by its id. Raises `NotFound`."""
    with reading():
        attempt = _BY_ID.first(attempt_id)
    if attempt is None:
        raise NotFound(f"Attempt {attempt_id} not found.")
    return attempt


def is_settled(job_id: UUID) -> bool:
    """True if the cost of every attempt of a job is known."""
    with reading():
        return _FIRST_UNSETTLED.first(job_id) is None


def find_settled_and_uploaded(jobs: Sequence[Job]) -> tuple[set[UUID], set[UUID]]:
    """The ids of the jobs whose `cost` covers every attempt, and of those that have begun to upload their file.

    A job's `cost` does not cover an attempt that was settled after the job's row was read.
    """
    costs = {job.job_id: job.cost for job in jobs}
    query = (
        Job.select(Job.job_id, Job.cost, Attempt.number, Attempt.settled_at, Attempt.base_url)
        .join(Attempt, JOIN.LEFT_OUTER, on=(Attempt.job == Job.job_id))
        .where(Job.job_id.in_(list(costs)))
    )
    with reading():
        rows: list[Any] = list(query.tuples())
    current, unsettled, uploaded = set(), set(), set()
    for job_id, cost, number, settled_at, base_url in rows:
        if cost == costs[job_id]:
            current.add(job_id)
        if number is not None and settled_at is None:
            unsettled.add(job_id)
        if base_url is not None:
            uploaded.add(job_id)
    return current - unsettled, uploaded


def billed_below_reservation(job_id: UUID) -> bool:
    """True if an attempt of the job cost less than it reserved."""
    with reading():
        return _BELOW_RESERVATION.first(job_id) is not None


class Bookkeeping(TypedDict, total=False):
    """The columns of an attempt that may change without a lifecycle event."""

    due_at: datetime
    tries: int
    fetch_failures: int
    download_failures: int
    unreachable_since: datetime | None
    started_at: datetime
    deadline_at: datetime
    cancel_requested_at: datetime


def set_attempt(attempt: Attempt, **columns: Unpack[Bookkeeping]) -> None:
    """Set columns of an attempt, in the database and on the object. A settled attempt's row does not change."""
    with writing():
        _UNSETTLED.run(columns, attempt.attempt_id)
    refresh_row(attempt, columns)


def creator_of(provider_job_id: str, *, besides: Attempt) -> Attempt | None:
    """The attempt that created a provider job, if it is known and is not `besides`."""
    with reading():
        creator = _CREATOR.first(provider_job_id, besides.base_url)
    return None if creator is None or creator.attempt_id == besides.attempt_id else creator


_CREATOR: Final[Prepared[Attempt]] = Prepared(
    lambda provider_job_id, base_url: Attempt.select().where(
        Attempt.provider_job_id == provider_job_id, Attempt.base_url == base_url, ~Attempt.borrowed
    ),
    *(Attempt.provider_job_id, Attempt.base_url),
)


def is_shared(attempt: Attempt) -> bool:
    """True if another attempt created or borrowed this attempt's provider job."""
    others = Attempt.select().where(
        Attempt.provider_job_id == attempt.provider_job_id,
        Attempt.base_url == attempt.base_url,
        Attempt.attempt_id != attempt.attempt_id,
    )
    with reading():
        return bool(others.exists())


def paid_without_result(document_id: UUID, pages: PageSet | None = None) -> Sequence[Attempt]:
    """A document's paid attempts whose result was never stored, newest first. The provider may still have it.

    Args:
        pages: leaves out the attempts for a range that has none of these.
    """
    with reading():
        useful = [
            attempt_id
            for attempt_id, target_pages in _PAID_RANGES.raw_rows(document_id)
            if pages is None or not target_pages or pages & PageSet.parse(target_pages)
        ]
        if not useful:
            return []
        query = Attempt.select(Attempt, Job).join(Job).where(Attempt.attempt_id.in_(useful))
        return list(query.order_by(Attempt.created_at.desc()))


def _paid_ranges(document_id: Any) -> Any:
    query = Attempt.select(Attempt.attempt_id, Attempt.target_pages).join(Job)
    return query.where(
        Job.document == document_id,
        (Job.state != JobState.COMPLETED) | (Job.provenance == Provenance.STAND_IN),
        Attempt.provenance == Provenance.REAL,
        Attempt.provider_job_id.is_null(False),
        ~Attempt.borrowed,
        Attempt.state.in_([AttemptState.COMPLETED, AttemptState.CANCELLED]),
    )


def with_unconfirmed_hints(document_id: UUID) -> Sequence[Attempt]:
    """A document's attempts whose provider job is known only from a webhook, oldest first."""
    with reading():
        return _HINTED.rows(document_id)


def _hinted(document_id: Any) -> Any:
    is_hinted = Attempt.hinted_job_id.is_null(False) & Attempt.provider_job_id.is_null()
    return Attempt.select().join(Job).where(Job.document == document_id, is_hinted).order_by(Attempt.created_at)


_PAID_RANGES: Final[Prepared[Any]] = Prepared(_paid_ranges, Job.document)
_HINTED: Final[Prepared[Attempt]] = Prepared(_hinted, Job.document)


def in_doubt_since(attempt: Attempt) -> datetime:
    """When the attempt went in doubt."""
    with reading():
        return _TRANSITIONS_TO.rows(attempt.job_id, attempt.attempt_id, AttemptState.IN_DOUBT)[0].at


def count_reopenings(attempt: Attempt, code: str) -> int:
    """How often an attempt was reopened because of an error with this reason code."""
    with reading():
        steps = _TRANSITIONS_TO.rows(attempt.job_id, attempt.attempt_id, AttemptState.OPEN)
    return sum(step.code == code for step in steps)


_TRANSITIONS_TO: Final[Prepared[History]] = Prepared(
    lambda job_id, attempt_id, state: History.select(History.at, History.code).where(
        History.job_id == job_id, History.attempt_id == attempt_id, History.after == state
    ),
    *(History.job_id, History.attempt_id, History.after),
)


def never_made_at(job_id: UUID) -> Sequence[datetime]:
    """When those attempts of a job were sent that went in doubt and turned out to have created no provider job.

    Attempts before the job's last stored range do not count.
    """
    with reading():
        return [moment for (moment,) in _NEVER_MADE.rows(job_id)]


def _never_made(job_id: Any) -> Any:
    step = History.before == AttemptState.IN_DOUBT, History.after == AttemptState.NEVER_MADE
    proved = History.select(History.attempt_id).where(History.job_id == job_id, *step)
    later: Any = Attempt.alias()
    stored = later.select().where(later.job == job_id, later.number > Attempt.number, later.parsed_pages.is_null(False))
    return Attempt.select(Attempt.submitted_at).where(Attempt.attempt_id.in_(proved), ~fn.EXISTS(stored)).tuples()


_NEVER_MADE: Final[Prepared[tuple[datetime]]] = Prepared(_never_made, History.job_id)


def by_ids(attempt_ids: Sequence[UUID]) -> dict[UUID, Attempt]:
    """Load attempts by id, omitting unknown ids."""
    found = dict[UUID, Attempt]()
    with reading():
        for chunk in batched(attempt_ids, _BATCH_SIZE, strict=False):
            found |= {row.attempt_id: row for row in Attempt.select().where(Attempt.attempt_id.in_(chunk))}
    return found


def submitting() -> Sequence[Attempt]:
    """The attempts whose billable call is in progress, oldest first."""
    with reading():
        return _SUBMITTING.rows()


_SUBMITTING: Final[Prepared[Attempt]] = Prepared(
    lambda: Attempt.select().where(Attempt.state == AttemptState.SUBMITTING).order_by(Attempt.created_at)
)


def at_provider() -> Sequence[Attempt]:
    """The attempts that have, or may have, a job at the provider, oldest first."""
    states = [AttemptState.SENT, AttemptState.IN_DOUBT]
    with reading():
        return list(Attempt.select().where(Attempt.state.in_(states)).order_by(Attempt.created_at))


# Attempts by the time at which they were sent


def count_sent_since(moment: datetime) -> int:
    with reading():
        return int(Attempt.select().where(Attempt.submitted_at >= moment).count())


def last_sent_at() -> datetime | None:
    """Return when the latest create request began, or None."""
    with reading():
        [(last,)] = _LAST.rows()
    return last


_LAST: Final[Prepared[tuple[datetime | None]]] = Prepared(lambda: Attempt.select(fn.MAX(Attempt.submitted_at)).tuples())


def last_sent_before(before: datetime) -> Attempt | None:
    with reading():
        query = Attempt.select().where(Attempt.submitted_at < before)
        found: Attempt | None = query.order_by(Attempt.submitted_at.desc()).first()
        return found


def any_created_between(since: datetime, until: datetime) -> bool:
    """Return True if any attempt sent in this period has a provider job."""
    created = Attempt.select().where(Attempt.submitted_at.between(since, until), Attempt.provider_job_id.is_null(False))
    with reading():
        return bool(created.exists())


def failed_since_last_accepted(reason: str, now: datetime) -> int:
    """Count the jobs that failed for `reason` since the provider last accepted one, within the last day."""
    since = now - timedelta(days=1)
    accepted = Attempt.select(Attempt.submitted_at).where(
        Attempt.submitted_at > since, Attempt.provider_job_id.is_null(False)
    )
    with reading():
        latest = accepted.order_by(Attempt.submitted_at.desc()).first()
        since = since if latest is None else latest.submitted_at
        return int(Job.select().where(Job.finished_at > since, Job.erased_at.is_null(), Job.reason == reason).count())


def last_progress_before(attempt: Attempt, *, since: datetime, now: datetime) -> datetime | None:
    """When a job sent before this attempt's last made progress at the provider; None if none did after `since`.

    A job that is running within its own timeout is making progress `now`.
    """
    ahead = (
        Attempt.submitted_at <= attempt.submitted_at,
        Attempt.attempt_id != attempt.attempt_id,
        Attempt.base_url == attempt.base_url,
        ~Attempt.borrowed,
    )
    running = Attempt.select().where(
        Attempt.state == AttemptState.SENT, Attempt.started_at.is_null(False), Attempt.deadline_at > now, *ahead
    )
    ended = Attempt.select(Attempt.ended_at).where(Attempt.ended_at > since, *ahead).order_by(Attempt.ended_at.desc())
    with reading():
        if running.exists():
            return now
        latest: Attempt | None = ended.first()
    return None if latest is None else latest.ended_at


def count_sent() -> int:
    """Count the attempts that are running at the provider."""
    with reading():
        return int(Attempt.select().where(Attempt.state == AttemptState.SENT).count())
