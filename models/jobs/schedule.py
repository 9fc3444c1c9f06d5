"""The one clock: whatever is not finished says in `due_at` when it must be looked at again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from functools import cache
from typing import Any, Final
from uuid import UUID

from peewee import Case, IntegerField, Select, fn

from domain.job.states import AttemptState, JobState
from models.db.compiled_queries import Prepared, PreparedUpdate
from models.db.database import database, is_postgres, reading, transaction
from models.service_tables import Setting
from models.tables import Attempt, Delivery, Document, Drift, Erasure, Job

_TABLES: Final = (Job, Attempt, Delivery, Drift, Erasure)
_IS_WAITING: Final[Any] = Job.turn.is_null(False)
"""A job that waits to be admitted."""
_IS_NOT_WAITING: Final[Any] = Job.turn.is_null()
_IS_POLLED: Final[Any] = Job.state.in_([JobState.IN_DOUBT, JobState.PARSING]) & _IS_NOT_WAITING
"""A job about which the provider is asked."""
_WAITING_ENQUEUED: Final = "waiting_nudged"
_POLLING_ENQUEUED: Final = "asking_nudged"
_ROUND_CLAIMED: Final = "round_claimed"
_NEVER: Final = datetime(1970, 1, 1, tzinfo=UTC)


class Searcher(StrEnum):
    """For whom a long list is read. Each kind has a turn of its own: the others share no listing, and may be many."""

    AWAITED = "list_claimed"
    OTHER = "list_claimed_for_others"
    """Attempts of jobs that have ended, or that were sent with another key."""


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
    now: datetime, until: datetime, limit: int, *, ahead: timedelta = timedelta(), include_polls: bool = True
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
    tables = {table for table, first in _first_due().items() if first <= (now + ahead if table is Job else now)}
    if not tables:
        return Due([], [], [], [])

    def claim(table: Any, due: Prepared[tuple[Any]], *moments: datetime) -> list[Any]:
        return _claim(table, until, due.rows(*moments, limit)) if table in tables else []

    with transaction():
        job_ids = claim(Job, _SENDABLE if include_polls else _SENDABLE_WITHOUT_POLLS, now + ahead, now)
        attempt_ids, drift_ids = claim(Attempt, _DUE_ATTEMPTS, now), claim(Drift, _DUE_DRIFTS, now)
        deliveries, erasures = claim(Delivery, _DUE_DELIVERIES, now), claim(Erasure, _DUE_ERASURES, now)
        return Due(_states(job_ids), _jobs_of(attempt_ids, drift_ids), deliveries, erasures)


def claim_waiting(now: datetime, until: datetime, limit: int) -> Sequence[UUID]:
    """Claim at most `limit` of those that wait to be admitted and are to be looked at again; see `claim_due`.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        return _claim(Job, until, _DUE_WAITING.rows(now, limit))


def claim_waiting_message(now: datetime, lease: timedelta) -> bool:
    """True if `claim_waiting` would find somebody, and nobody was nudged about that before who may still come.

    Only one clock is told so, and while no worker takes the nudge, only once in a lease.

    Raises:
        StoreUnavailable: the database is away.
    """
    first = next_waiting_due()
    return first is not None and first <= now and _claim_lease(_WAITING_ENQUEUED, now, lease)


def next_waiting_due() -> datetime | None:
    """When somebody is due next whom `claim_waiting` claims; None if nobody is.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        [(first,)] = _FIRST_WAITING.rows()
    return first


def release_waiting_message(now: datetime) -> None:
    """The nudge was taken: the next one may be sent.

    Raises:
        StoreUnavailable: the database is away.
    """
    _release_lease(_WAITING_ENQUEUED, now)


def has_due_polls(now: datetime, minimum: int) -> bool:
    """True if the provider is to be asked about at least `enough` jobs now.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        return len(_POLLS.rows(now, minimum)) >= minimum


def claim_polls(now: datetime, until: datetime, limit: int) -> Sequence[UUID]:
    """Claim at most `limit` of the jobs about which the provider is to be asked; see `claim_due`.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        return _claim(Job, until, _DUE_POLLS.rows(now, limit))


def claim_poll_message(now: datetime, lease: timedelta) -> bool:
    """True if nobody was nudged about `claim_asking` before who may still come; see `claim_waiting_nudge`.

    Raises:
        StoreUnavailable: the database is away.
    """
    return _claim_lease(_POLLING_ENQUEUED, now, lease)


def release_poll_message(now: datetime) -> None:
    """The nudge was taken: the next one may be sent.

    Raises:
        StoreUnavailable: the database is away.
    """
    _release_lease(_POLLING_ENQUEUED, now)


def claim_round(now: datetime, lease: timedelta) -> bool:
    """True if nobody else compares the provider's list with what is on record (`models.recovery.checkpoint`).

    Raises:
        StoreUnavailable: the database is away.
    """
    return _claim_lease(_ROUND_CLAIMED, now, lease)


def renew_round(now: datetime) -> None:
    """The lease of `claim_round` begins anew."""
    _renew(_ROUND_CLAIMED, now)


def release_round(now: datetime) -> None:
    """The next comparison may begin."""
    _release_lease(_ROUND_CLAIMED, now)


def claim_list(searcher: Searcher, now: datetime, lease: timedelta) -> bool:
    """True if nobody else reads a long list of the provider's for this kind (`actors.recovery.search_lease`).

    Raises:
        StoreUnavailable: the database is away.
    """
    # Many ask at the same moment: the winner may have read the clock after us.
    return _claim_lease(searcher.value, now, lease, ahead=lease)


def renew_list(searcher: Searcher, now: datetime) -> None:
    """The lease of `claim_list` begins anew."""
    _renew(searcher.value, now)


def release_list(searcher: Searcher, now: datetime) -> None:
    """The next one may read the list."""
    _release_lease(searcher.value, now)


def _renew(name: str, now: datetime) -> None:
    with transaction():
        Setting.update(changed_at=now).where(Setting.name == name).execute()


def _claim_lease(name: str, now: datetime, lease: timedelta, ahead: timedelta = timedelta()) -> bool:
    """A claim that is older than `lease` has run out; one further in the future than `ahead` is of a clock set back."""
    with transaction():
        if not _FIND_LEASE.rows(name):
            Setting.insert(name=name, value={}, changed_at=_NEVER, changed_by="clock").on_conflict_ignore().execute()
        return bool(_TAKE_LEASE.run(now, name, now - lease, now + ahead))


_FIND_LEASE: Final[Prepared[Setting]] = Prepared(
    lambda name: Setting.select(Setting.name).where(Setting.name == name), Setting.name
)
_TAKE_LEASE: Final[Prepared[Any]] = Prepared(
    lambda now, name, before, after: Setting.update(changed_at=now).where(
        Setting.name == name, (Setting.changed_at <= before) | (Setting.changed_at > after)
    ),
    *(Setting.changed_at, Setting.name, Setting.changed_at, Setting.changed_at),
)
_RELEASE_LEASE: Final = PreparedUpdate(
    Setting, lambda name, now: (Setting.name == name) & (Setting.changed_at <= now), Setting.name, Setting.changed_at
)


def _release_lease(name: str, now: datetime) -> None:
    with transaction():
        _RELEASE_LEASE.run({"changed_at": _NEVER}, name, now)


def _claim(table: Any, until: datetime, rows: Sequence[tuple[Any]]) -> list[Any]:
    ids = [row[0] for row in rows]
    if ids:
        keys = _padded(ids)
        _by_keys(table, len(keys)).run({"due_at": until}, *keys)
    return ids


def _padded(ids: Sequence[Any]) -> list[Any]:
    """With the last one repeated up to a power of two, so that few statements serve all lengths."""
    return [*ids, *[ids[-1]] * ((1 << (len(ids) - 1).bit_length()) - len(ids))]


@cache
def _by_keys(table: Any, count: int) -> PreparedUpdate:
    key = table._meta.primary_key
    return PreparedUpdate(table, lambda *keys: key.in_(keys), *[key] * count)


def _due(key: Any, *conditions: Any) -> Prepared[tuple[Any]]:
    """What is due at a moment, so many at most; on PostgreSQL what nobody else has locked."""
    return Prepared(
        lambda now, limit: _oldest(key, limit, key.model.due_at <= now, *conditions), Job.due_at, IntegerField()
    )


def _sendable(*conditions: Any) -> Prepared[tuple[Any]]:
    """The same, with those about to be sent that are due at the first of two moments."""

    def build(ahead: Any, now: Any, limit: Any) -> Any:
        sooner = (Job.due_at <= now) | (Job.state == JobState.RESERVED)
        return _oldest(Job.job_id, limit, Job.due_at <= ahead, sooner, _IS_NOT_WAITING, *conditions)

    return Prepared(build, Job.due_at, Job.due_at, IntegerField())


def _oldest(key: Any, limit: Any, *conditions: Any) -> Any:
    found = key.model.select(key).where(*conditions).order_by(key.model.due_at).limit(limit).tuples()
    return found.for_update(skip_locked=True) if is_postgres() else found


def _polls_query(now: Any, minimum: Any) -> Any:
    found = Job.select(Job.job_id).where(_IS_POLLED, Job.due_at <= now).limit(minimum)
    # Without an order PostgreSQL may hope to find so few at the table's beginning, and read it to its end.
    return found.order_by(Job.due_at) if is_postgres() else found


_FIRST_WAITING: Final[Prepared[tuple[datetime | None]]] = Prepared(lambda: _first(Job, _IS_WAITING).tuples())
_POLLS: Final[Prepared[Job]] = Prepared(_polls_query, Job.due_at, IntegerField())
_SENDABLE: Final = _sendable()
_SENDABLE_WITHOUT_POLLS: Final = _sendable(~_IS_POLLED)
_DUE_POLLS: Final = _due(Job.job_id, _IS_POLLED)
_DUE_WAITING: Final = _due(Job.job_id, _IS_WAITING)
_DUE_ATTEMPTS: Final = _due(Attempt.attempt_id)
_DUE_DRIFTS: Final = _due(Drift.drift_id)
_DUE_DELIVERIES: Final = _due(Delivery.delivery_id)
_DUE_ERASURES: Final = _due(Erasure.document)


def _states(job_ids: Sequence[UUID]) -> list[tuple[UUID, str, bool]]:
    if not job_ids:
        return []
    keys = _padded(job_ids)
    found = {job_id: (job_id, state, bool(has_file)) for job_id, state, has_file in _states_of(len(keys)).rows(*keys)}
    return [found[job_id] for job_id in job_ids]


@cache
def _states_of(count: int) -> Prepared[tuple[UUID, str, bool]]:
    # Not in WHERE: SQLite would go through the open attempts of all jobs, for each one.
    file_id = Case(None, [(Attempt.state == AttemptState.OPEN, Attempt.file_id)])
    uploaded = Attempt.select(fn.COUNT(file_id) > 0).where(Attempt.job == Job.job_id)
    fetched = Document.select(Document.raw_sha256.is_null(False)).where(Document.document_id == Job.document)
    has_file = Case(None, [(Job.state == JobState.RESERVED, uploaded), (Job.state == JobState.RECEIVED, fetched)], True)
    found = Job.select(Job.job_id, Job.state, has_file).tuples()
    return Prepared(lambda *keys: found.where(Job.job_id.in_(keys)), *[Job.job_id] * count)


def _jobs_of(attempt_ids: Sequence[UUID], drift_ids: Sequence[Any]) -> list[UUID]:
    """Whose these attempts and drifts are, each job once."""
    # In two steps: with OR between them every attempt would be looked at.
    drifts = Drift.select(Drift.attempt).where(Drift.drift_id.in_(drift_ids)) if drift_ids else ()
    ids = [*attempt_ids, *(drift.attempt_id for drift in drifts)]
    if not ids:
        return []
    return [row.job_id for row in Attempt.select(Attempt.job).where(Attempt.attempt_id.in_(ids)).distinct()]


def next_due() -> datetime | None:
    """When something is due next that `claim_due` claims; None if nothing is.

    Raises:
        StoreUnavailable: the database is away.
    """
    return min(_first_due().values(), default=None)


def _first_due() -> dict[Any, datetime]:
    """The same for each table that has something, in one statement."""
    with reading():
        [row] = _FIRST_DUE.rows()
    return {table: Job.due_at.python_value(first) for table, first in zip(_TABLES, row, strict=True) if first}


def _first(table: Any, *conditions: Any) -> Any:
    # Without a parameter: with one, PostgreSQL plans it anew each time once the table is large.
    return table.select(fn.MIN(table.due_at)).where(table.due_at.is_null(False), *conditions)


_FIRST_DUE: Final[Prepared[tuple[Any, ...]]] = Prepared(
    lambda: Select(columns=[_first(Job, _IS_NOT_WAITING), *map(_first, _TABLES[1:])]).bind(database).tuples()
)


def wake(job_id: UUID, by: datetime) -> bool:
    """Make an unfinished job due at `by` at the latest; False if there is none that was due later."""
    with transaction():
        woken = Job.update(due_at=by).where(Job.job_id == job_id, Job.due_at > by).execute()
    return bool(woken)


def wake_all(now: datetime) -> int:
    """Make all that is unfinished due now: for the only process when it starts, and for a clock that was set back."""
    woken = 0
    for later in _LATER:
        with transaction():
            woken += later.run({"due_at": now}, now)
    return woken


def _later(table: Any) -> PreparedUpdate:
    return PreparedUpdate(table, lambda now: table.due_at > now, Job.due_at)


_LATER: Final = tuple(map(_later, _TABLES))
