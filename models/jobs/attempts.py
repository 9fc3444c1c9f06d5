"""Attempts and their costs."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID, uuid4

from domain.errors import NotFound
from domain.job.states import ATTEMPT_FINAL, AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from models.db.compiled_queries import Prepared, PreparedUpdate, create, create_once
from models.db.database import reading, transaction, writing
from models.jobs import records
from models.jobs.queue import wake_next
from models.money import ledger
from models.tables import Attempt, Document, History, Job

_BATCH_SIZE: Final = 500
FILE_GONE: Final = "file_gone"
"""History code: the provider no longer had the attempt's file, so it is uploaded again."""
ACTIVE_STATES: Final = tuple(state for state in AttemptState if state not in ATTEMPT_FINAL)


def open_attempt(
    job: Job,
    *,
    provenance: Provenance,
    estimate: Millicredits,
    now: datetime,
    page_price: Millicredits | None = None,
    attempt_id: UUID | None = None,
) -> Attempt | None:
    """The job's next attempt; None if one is under way. Call it inside the transaction that needs it.

    A file that an earlier attempt has uploaded is used again.

    Args:
        attempt_id: if it has one already, by the provider's word.
    """
    with reading():
        earlier = _OF_JOB.rows(job.job_id)
    last = earlier[-1] if earlier else None
    attempt = create_once(
        Attempt,
        attempt_id=attempt_id or uuid4(),
        job=job.job_id,
        number=len(earlier) + 1,
        state=AttemptState.OPEN,
        provenance=provenance,
        estimate=estimate,
        page_price=page_price,
        file_id=last.file_id if last else None,
        base_url=last.base_url if last else None,
        project_id=last.project_id if last else None,
        provider_date=last.provider_date if last else None,
        created_at=now,
    )
    if attempt is None:
        return None
    records.record(
        job.job_id, None, AttemptState.OPEN, who="parsegate", why="opened", at=now, attempt_id=attempt.attempt_id
    )
    return attempt


def add_surplus(
    attempt: Attempt, provider_job_id: str, base_url: str | None, project_id: str | None, *, why: str, now: datetime
) -> Attempt:
    """An attempt for what the provider has made beside the one that is known: it has ended, but for its cost.

    Call it in a transaction that owns the job. If `attempt` does not know where it went, it is told.
    """
    if attempt.base_url is None:
        # A restored copy does not know of its upload; a deletion looks for that where the attempt went.
        Attempt.update(base_url=base_url).where(Attempt.attempt_id == attempt.attempt_id).execute()
    surplus = create(
        Attempt,
        attempt_id=uuid4(),
        job=attempt.job_id,
        number=len(_OF_JOB.rows(attempt.job_id)) + 1,
        state=AttemptState.CANCELLED,
        provenance=Provenance.REAL,
        estimate=Millicredits(0),
        provider_job_id=provider_job_id,
        file_id=attempt.file_id if attempt.base_url == base_url else None,
        base_url=base_url,
        project_id=project_id,
        provider_date=attempt.provider_date,
        created_at=now,
        submitted_at=now,
        due_at=now,
    )
    records.record(attempt.job_id, None, surplus.state, who="parsegate", why=why, at=now, attempt_id=surplus.attempt_id)
    return surplus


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
_IN_STATE: Final = PreparedUpdate(
    Attempt,
    lambda attempt_id, state: (Attempt.attempt_id == attempt_id) & (Attempt.state == state),
    *(Attempt.attempt_id, Attempt.state),
)
_UNSETTLED: Final = PreparedUpdate(
    Attempt,
    lambda attempt_id: (Attempt.attempt_id == attempt_id) & Attempt.settled_at.is_null(),
    Attempt.attempt_id,
)
_ADD_COST: Final[Prepared[Any]] = Prepared(
    lambda billed, job_id: Job.update(cost=Job.cost + billed, version=Job.version + 1).where(Job.job_id == job_id),
    Job.cost,
    Job.job_id,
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


def is_active(attempt: Attempt) -> bool:
    """False if others have ended an attempt since it was read: its job has another one now, or none.

    Whoever changes the job for an attempt's sake asks first, in a transaction that owns the job: its process may have
    been frozen for minutes.
    """
    current = active_attempt(attempt.job_id)
    return current is not None and current.attempt_id == attempt.attempt_id


def begin_ingest(attempt: Attempt, before: JobState, *, who: str, why: str, now: datetime, due_at: datetime) -> bool:
    """Take an attempt's job from `before` to `ingesting`, since there is a result of this attempt, or soon will be.

    Returns:
        False if the job is elsewhere, or has another attempt, by now.
    """
    with records.lock_job(attempt.job_id):
        return is_active(attempt) and records.step(
            attempt.job_id, before, JobState.INGESTING, who=who, why=why, now=now, due_at=due_at, message=None
        )


def get_attempt(attempt_id: UUID) -> Attempt:
    """The attempt.

    Raises:
        NotFound: there is no such attempt.
    """
    with reading():
        attempt = _BY_ID.first(attempt_id)
    if attempt is None:
        raise NotFound(f"Attempt {attempt_id} not found.")
    return attempt


def ended_unsettled(job_id: UUID) -> Sequence[Attempt]:
    """The job's attempts that have ended and are waiting for the provider to report their cost."""
    with reading():
        return [
            attempt for attempt in _OF_JOB.rows(job_id) if attempt.state in ATTEMPT_FINAL and attempt.due_at is not None
        ]


def is_settled(job_id: UUID) -> bool:
    """True if the cost of every attempt of a job is known."""
    with reading():
        return _FIRST_UNSETTLED.first(job_id) is None


def billed_below_reservation(job_id: UUID) -> bool:
    """True if an attempt of the job cost less than it reserved."""
    with reading():
        return _BELOW_RESERVATION.first(job_id) is not None


def step_attempt(
    attempt: Attempt,
    before: AttemptState,
    after: AttemptState,
    *,
    why: str,
    now: datetime,
    code: str | None = None,
    **changes: Any,
) -> bool:
    """Take an attempt from `before` to `after`, if it is still there. A closed attempt never reopens."""
    if before in ATTEMPT_FINAL:
        raise ValueError(f"Attempt {attempt.attempt_id} ended as {before} and cannot become {after}.")
    if before is AttemptState.SENT and after in {AttemptState.COMPLETED, AttemptState.FAILED}:
        changes["ended_at"] = now
    with transaction():
        moved = _IN_STATE.run({"state": after, **changes}, attempt.attempt_id, before)
        if moved:
            records.record(
                attempt.job_id,
                before,
                after,
                who="parsegate",
                why=why,
                at=now,
                attempt_id=attempt.attempt_id,
                code=code,
            )
    return bool(moved)


def set_attempt(attempt: Attempt, **changes: Any) -> None:
    """Set columns of an attempt that has not been settled."""
    with writing():
        _UNSETTLED.run(changes, attempt.attempt_id)
    attempt.__data__.update({name: value for name, value in changes.items() if name != "asked_in_vain"})


def record_upload(attempt: Attempt, **columns: Any) -> bool:
    """Put on record that an attempt's file is at the provider; False if the attempt was closed meanwhile.

    Also then, so that the file can be removed there some day.
    """
    # What was sent names the file and the provider that it was sent with, and goes on doing so.
    with transaction():
        records.bump_version(attempt.job_id)
        if _IN_STATE.run(columns, attempt.attempt_id, AttemptState.OPEN):
            return True
        _IN_STATE.run(columns, attempt.attempt_id, AttemptState.NEVER_MADE)
        return False


def settle(attempt: Attempt, billed: Millicredits, *, now: datetime, why: str, assumed: bool = False) -> bool:
    """Record what an attempt cost, once: it is added to its job's cost, and what it held is closed.

    Args:
        assumed: the provider did not tell; `billed` is a guess, usually what was reserved.
    """
    with transaction():
        changes = {"billed": billed, "settled_at": now, "due_at": None, "assumed": assumed}
        settled = _UNSETTLED.run(changes, attempt.attempt_id)
        if settled:
            _ADD_COST.run(billed, attempt.job_id)
            ledger.settle(attempt.attempt_id, billed, now=now, why=why)
    return bool(settled)


def never_made(attempt: Attempt, before: AttemptState, *, why: str, now: datetime) -> bool:
    """It is proved that the provider made nothing: the attempt is closed at no cost, and others may have its hold."""
    with transaction():
        closed = (
            Attempt.update(state=AttemptState.NEVER_MADE, billed=0, settled_at=now, due_at=None)
            .where(Attempt.attempt_id == attempt.attempt_id, Attempt.state == before)
            .execute()
        )
        if closed:
            # Not `why`: an error may quote the document's name, and the ledger cannot be erased.
            ledger.release(attempt.attempt_id, now=now, why="the provider created no job")
            records.record(
                attempt.job_id,
                before,
                AttemptState.NEVER_MADE,
                who="parsegate",
                why=why,
                at=now,
                attempt_id=attempt.attempt_id,
            )
            wake_next(now)
    return bool(closed)


def correct(attempt: Attempt, billed: Millicredits, *, now: datetime, why: str, again: bool = False) -> bool:
    """It is known after all what an attempt cost that was settled at its estimate: by the provider, or a person.

    Args:
        again: a person has said so before, and may have been wrong.
    """
    with transaction():
        change = billed - (attempt.billed or 0)
        corrected = (
            Attempt.update(billed=billed, assumed=False)
            .where(
                Attempt.attempt_id == attempt.attempt_id,
                (Attempt.assumed | again) & Attempt.settled_at.is_null(False),
                Attempt.billed == attempt.billed,
            )
            .execute()
        )
        if corrected and change:
            _ADD_COST.run(change, attempt.job_id)
            ledger.adjust(attempt.attempt_id, change, now=now, why=why)
    return bool(corrected)


def was_sent_before(attempt: Attempt, within: timedelta) -> bool:
    """True if this installation sent the same bytes at most `within` earlier, and the provider's cache was allowed."""
    with reading():
        job = records.get_job(attempt.job_id)
        if attempt.submitted_at is None or job.options.get("disable_cache") or has_borrowed_before(attempt):
            return False
        earlier = (
            Attempt.select()
            .join(Job)
            .join(Document)
            .where(
                Attempt.submitted_at.between(attempt.submitted_at - within, attempt.submitted_at),
                Attempt.attempt_id != attempt.attempt_id,
                Attempt.base_url == attempt.base_url,
                Attempt.state.not_in([AttemptState.OPEN, AttemptState.NEVER_MADE]),
                Attempt.provenance == Provenance.REAL,
                Document.raw_sha256 == job.document.raw_sha256,
            )
        )
        return bool(earlier.exists())


def was_made_before(attempt: Attempt) -> bool:
    """True if an earlier attempt of the same job created a provider job."""
    return any(
        earlier.state != AttemptState.NEVER_MADE and not earlier.borrowed for earlier in _earlier_attempts(attempt)
    )


def has_borrowed_before(attempt: Attempt) -> bool:
    """True if an earlier attempt of the same job borrowed a provider job, which then gave no result."""
    return any(earlier.borrowed for earlier in _earlier_attempts(attempt))


def _earlier_attempts(attempt: Attempt) -> Sequence[Attempt]:
    if attempt.number == 1:
        return ()
    return [earlier for earlier in for_job(attempt.job_id) if earlier.number < attempt.number]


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


def paid_without_result(document_id: UUID) -> Sequence[Attempt]:
    """A document's paid attempts whose result was never stored, newest first. The provider may still have it."""
    query = (
        Attempt.select()
        .join(Job)
        .where(
            Job.document == document_id,
            (Job.state != JobState.COMPLETED) | (Job.provenance == Provenance.MOCK),
            Attempt.provenance == Provenance.REAL,
            Attempt.provider_job_id.is_null(False),
            ~Attempt.borrowed,
            Attempt.state.in_([AttemptState.COMPLETED, AttemptState.CANCELLED]),
        )
        .order_by(Attempt.created_at.desc())
    )
    with reading():
        return list(query)


def in_doubt_since(attempt: Attempt) -> datetime:
    """When the attempt went in doubt."""
    with reading():
        return _TRANSITIONS_TO.rows(attempt.job_id, attempt.attempt_id, AttemptState.IN_DOUBT)[0].at


def count_reopenings(attempt: Attempt, code: str) -> int:
    """How often an attempt was reopened because of an error with this reason code."""
    with reading():
        steps = _TRANSITIONS_TO.rows(attempt.job_id, attempt.attempt_id, AttemptState.OPEN)
    return sum(_code_of(step) == code for step in steps)


def _code_of(step: History) -> str | None:
    # Rows from before migration 0032 have only the text that was written then.
    if step.code is None and step.why.startswith("the uploaded file is gone"):
        return FILE_GONE
    return step.code


_TRANSITIONS_TO: Final[Prepared[History]] = Prepared(
    lambda job_id, attempt_id, state: History.select(History.at, History.why, History.code).where(
        History.job_id == job_id, History.attempt_id == attempt_id, History.after == state
    ),
    *(History.job_id, History.attempt_id, History.after),
)


def never_made_at(job_id: UUID) -> Sequence[datetime]:
    """When those attempts of a job were sent that went in doubt and turned out to have created no provider job."""
    with reading():
        return [moment for (moment,) in _NEVER_MADE.rows(job_id)]


def _never_made(job_id: Any) -> Any:
    step = History.before == AttemptState.IN_DOUBT, History.after == AttemptState.NEVER_MADE
    proved = History.select(History.attempt_id).where(History.job_id == job_id, *step)
    return Attempt.select(Attempt.submitted_at).where(Attempt.attempt_id.in_(proved)).tuples()


_NEVER_MADE: Final[Prepared[tuple[datetime]]] = Prepared(_never_made, History.job_id)


def by_ids(attempt_ids: Sequence[UUID]) -> dict[UUID, Attempt]:
    """Load attempts by id, omitting unknown ids."""
    found = dict[UUID, Attempt]()
    with reading():
        for start in range(0, len(attempt_ids), _BATCH_SIZE):
            chunk = attempt_ids[start : start + _BATCH_SIZE]
            found |= {row.attempt_id: row for row in Attempt.select().where(Attempt.attempt_id.in_(chunk))}
    return found


def submitting() -> Sequence[Attempt]:
    """The attempts whose billable call is in progress, oldest first."""
    with reading():
        return _SUBMITTING.rows()


_SUBMITTING: Final[Prepared[Attempt]] = Prepared(
    lambda: Attempt.select().where(Attempt.state == AttemptState.SUBMITTING).order_by(Attempt.created_at)
)
