"""The one clock: whatever is not finished says in `due_at` when it must be looked at again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID

from peewee import IntegerField

from domain.job_state import AttemptState, JobState
from models.database import is_postgres, reading, transaction
from models.prepared import Prepared
from models.service_tables import Setting
from models.tables import Attempt, Delivery, Document, Drift, Erasure, Job

_WAITS: Final[Any] = Job.turn.is_null(False)
"""A job that waits to be admitted."""
_WAITS_NOT: Final[Any] = Job.turn.is_null()
_ASKS: Final[Any] = Job.state.in_([JobState.IN_DOUBT, JobState.PARSING])
"""A job about which the provider is asked."""
_WAITING_NUDGED: Final = "waiting_nudged"
_ASKING_NUDGED: Final = "asking_nudged"
_ROUND_CLAIMED: Final = "round_claimed"
_NEVER: Final = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass(frozen=True)
class Due:
    """What a sweep claimed.

    Args:
        jobs: (job id, state, whether its bytes are where the next step needs them: in our store, or, if it is
            reserved, at the provider).
        settlements: ids of jobs with an attempt whose cost is not known, or not explained.
        deliveries: ids of deliveries.
        erasures: ids of documents that were deleted, and of which something is left.
    """

    jobs: Sequence[tuple[UUID, str, bool]]
    settlements: Sequence[UUID]
    deliveries: Sequence[UUID]
    erasures: Sequence[UUID]

    def __len__(self) -> int:
        return len(self.jobs) + len(self.settlements) + len(self.deliveries) + len(self.erasures)


def claim_due(
    now: datetime, until: datetime, limit: int, *, ahead: timedelta = timedelta(), asking: bool = True
) -> Due:
    """Claim at most `limit` of each kind that are due at `now`, oldest first; they are due again at `until`.

    Those that wait to be admitted are not among them (`claim_waiting`). Jobs that are about to be sent are claimed
    `ahead` of their time: their slot is waited for by who handles them.

    Args:
        asking: False: those about which the provider is asked are not among them either (`claim_asking`).

    Several clocks may claim at once: on PostgreSQL each takes what the others have not locked.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        sendable = _SENDABLE if asking else _SENDABLE_NOT_ASKING
        job_ids = _claim(Job.job_id, until, sendable.rows(now + ahead, now, limit))
        attempt_ids = _claim(Attempt.attempt_id, until, _DUE_ATTEMPTS.rows(now, limit))
        drift_ids = _claim(Drift.drift_id, until, _DUE_DRIFTS.rows(now, limit))
        deliveries = _claim(Delivery.delivery_id, until, _DUE_DELIVERIES.rows(now, limit))
        erasures = _claim(Erasure.document, until, _DUE_ERASURES.rows(now, limit))
        jobs = _states(job_ids) if job_ids else []
        if not attempt_ids and not drift_ids:
            return Due(jobs, [], deliveries, erasures)
        doubted = Drift.select(Drift.attempt).where(Drift.drift_id.in_(drift_ids))
        unsettled = Attempt.attempt_id.in_(attempt_ids) | Attempt.attempt_id.in_(doubted)
        settlements = [row.job_id for row in Attempt.select(Attempt.job).where(unsettled).distinct()]
    return Due(jobs, settlements, deliveries, erasures)


def claim_waiting(now: datetime, until: datetime, limit: int) -> Sequence[UUID]:
    """Claim at most `limit` of those that wait to be admitted and are to be looked at again; see `claim_due`.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        return _claim(Job.job_id, until, _DUE_WAITING.rows(now, limit))


def claim_waiting_nudge(now: datetime, lease: timedelta) -> bool:
    """True if `claim_waiting` would find somebody, and nobody was nudged about that before who may still come.

    Only one clock is told so, and while no worker takes the nudge, only once in a lease.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        if not _ANY_WAITING.rows(now):
            return False
    return _claim_nudge(_WAITING_NUDGED, now, lease)


def waiting_nudge_came(now: datetime) -> None:
    """The nudge was taken: the next one may be sent.

    Raises:
        StoreUnavailable: the database is away.
    """
    _nudge_came(_WAITING_NUDGED, now)


def are_asking(now: datetime, enough: int) -> bool:
    """True if the provider is to be asked about at least `enough` jobs now.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        return len(_ASKING.rows(now, enough)) >= enough


def claim_asking(now: datetime, until: datetime, limit: int) -> Sequence[UUID]:
    """Claim at most `limit` of the jobs about which the provider is to be asked; see `claim_due`.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        return _claim(Job.job_id, until, _DUE_ASKING.rows(now, limit))


def claim_asking_nudge(now: datetime, lease: timedelta) -> bool:
    """True if nobody was nudged about `claim_asking` before who may still come; see `claim_waiting_nudge`.

    Raises:
        StoreUnavailable: the database is away.
    """
    return _claim_nudge(_ASKING_NUDGED, now, lease)


def asking_nudge_came(now: datetime) -> None:
    """The nudge was taken: the next one may be sent.

    Raises:
        StoreUnavailable: the database is away.
    """
    _nudge_came(_ASKING_NUDGED, now)


def claim_round(now: datetime, lease: timedelta) -> bool:
    """True if nobody else compares the provider's list with what is on record (`models.rounds`).

    Raises:
        StoreUnavailable: the database is away.
    """
    return _claim_nudge(_ROUND_CLAIMED, now, lease)


def renew_round(now: datetime) -> None:
    """The lease of `claim_round` begins anew."""
    with transaction():
        Setting.update(changed_at=now).where(Setting.name == _ROUND_CLAIMED).execute()


def release_round(now: datetime) -> None:
    """The next comparison may begin."""
    _nudge_came(_ROUND_CLAIMED, now)


def _claim_nudge(name: str, now: datetime, lease: timedelta) -> bool:
    with transaction():
        if not _KNOWN_NUDGE.rows(name):
            Setting.insert(name=name, value={}, changed_at=_NEVER, changed_by="clock").on_conflict_ignore().execute()
        return bool(_TAKEN_NUDGE.run(now, name, now - lease, now))


_KNOWN_NUDGE: Final[Prepared[Setting]] = Prepared(
    lambda name: Setting.select(Setting.name).where(Setting.name == name), Setting.name
)
_TAKEN_NUDGE: Final[Prepared[Any]] = Prepared(
    lambda now, name, before, after: Setting.update(changed_at=now).where(
        Setting.name == name, (Setting.changed_at <= before) | (Setting.changed_at > after)
    ),
    *(Setting.changed_at, Setting.name, Setting.changed_at, Setting.changed_at),
)


def _nudge_came(name: str, now: datetime) -> None:
    with transaction():
        Setting.update(changed_at=_NEVER).where(Setting.name == name, Setting.changed_at <= now).execute()


def _claim(key: Any, until: datetime, rows: Sequence[tuple[Any]]) -> list[Any]:
    ids = [row[0] for row in rows]
    if ids:
        key.model.update(due_at=until).where(key.in_(ids)).execute()
    return ids


def _due(key: Any, *only: Any) -> Prepared[tuple[Any]]:
    """What is due at a moment, so many at most; on PostgreSQL what nobody else has locked."""
    return Prepared(lambda now, limit: _oldest(key, limit, key.model.due_at <= now, *only), Job.due_at, IntegerField())


def _sendable(*only: Any) -> Prepared[tuple[Any]]:
    """The same, with those about to be sent that are due at the first of two moments."""

    def make(ahead: Any, now: Any, limit: Any) -> Any:
        sooner = (Job.due_at <= now) | (Job.state == JobState.RESERVED)
        return _oldest(Job.job_id, limit, Job.due_at <= ahead, sooner, _WAITS_NOT, *only)

    return Prepared(make, Job.due_at, Job.due_at, IntegerField())


def _oldest(key: Any, limit: Any, *which: Any) -> Any:
    found = key.model.select(key).where(*which).order_by(key.model.due_at).limit(limit).tuples()
    return found.for_update(skip_locked=True) if is_postgres() else found


_ANY_WAITING: Final[Prepared[Job]] = Prepared(
    lambda now: Job.select(Job.job_id).where(_WAITS, Job.due_at <= now).limit(1), Job.due_at
)
_ASKING: Final[Prepared[Job]] = Prepared(
    lambda now, enough: Job.select(Job.job_id).where(_ASKS, Job.due_at <= now).limit(enough),
    Job.due_at,
    IntegerField(),
)
_SENDABLE: Final = _sendable()
_SENDABLE_NOT_ASKING: Final = _sendable(~_ASKS)
_DUE_ASKING: Final = _due(Job.job_id, _ASKS)
_DUE_WAITING: Final = _due(Job.job_id, _WAITS)
_DUE_ATTEMPTS: Final = _due(Attempt.attempt_id)
_DUE_DRIFTS: Final = _due(Drift.drift_id)
_DUE_DELIVERIES: Final = _due(Delivery.delivery_id)
_DUE_ERASURES: Final = _due(Erasure.document)


def _states(job_ids: Sequence[UUID]) -> list[tuple[UUID, str, bool]]:
    rows: Any = Job.select(Job.job_id, Job.state, Document.raw_sha256).join(Document).where(Job.job_id.in_(job_ids))
    uploaded = {row.job_id for row in Attempt.select(Attempt.job).where(_is_uploaded(job_ids))}
    return [
        (job_id, state, job_id in uploaded if state == JobState.RESERVED else raw_sha256 is not None)
        for job_id, state, raw_sha256 in rows.tuples()
    ]


def _is_uploaded(job_ids: Sequence[UUID]) -> Any:
    return Attempt.job.in_(job_ids) & (Attempt.state == AttemptState.OPEN) & Attempt.file_id.is_null(False)


def next_due() -> datetime | None:
    """When something is due next that `claim_due` claims; None if nothing is.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        found = [first_due.first() for first_due in _FIRST_DUE]
    return min((row.due_at for row in found if row is not None), default=None)


def _first_due(table: Any, *only: Any) -> Prepared[Any]:
    due_at = table.due_at
    return Prepared(lambda: table.select(due_at).where(due_at.is_null(False), *only).order_by(due_at).limit(1))


_FIRST_DUE: Final = (_first_due(Job, _WAITS_NOT), *map(_first_due, (Attempt, Drift, Delivery, Erasure)))


def wake(job_id: UUID, now: datetime) -> bool:
    """Make an unfinished job due now; False if there is none."""
    with transaction():
        woken = Job.update(due_at=now).where(Job.job_id == job_id, Job.due_at.is_null(False)).execute()
    return bool(woken)


def wake_all(now: datetime) -> int:
    """Make all that is unfinished due now: for the only process when it starts, and for a clock that was set back."""
    woken = 0
    for table in (Job, Attempt, Delivery, Drift, Erasure):
        with transaction():
            woken += int(table.update(due_at=now).where(table.due_at > now).execute())
    return woken
