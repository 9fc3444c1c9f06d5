"""Finds and claims due work. Every unfinished row has a `due_at`: when it must be looked at again."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Final
from uuid import UUID

from peewee import Case, IntegerField, Select, fn

from domain.job.states import AttemptState, JobState
from models.db.compiled_queries import Prepared, PreparedUpdate, padded
from models.db.database import database, is_postgres, reading, transaction, writing
from models.db.rows import primary_key_of
from models.tables import Attempt, Delivery, Document, Drift, Erasure, FollowUp, Job

TENANT_DELETED: Final = "its tenant was deleted"
"""The `why` of the erasures that a tenant's deletion holds back, and releases a few at a time."""
LONGEST_WAIT: Final = timedelta(days=1)
"""No other erasure is due later than this, so one that is has been held back."""

_TABLES: Final = (Job, Attempt, Delivery, Drift, Erasure, FollowUp)
_IS_WAITING: Final[Any] = Job.queue_rank.is_null(False)
"""The job waits for admission."""
_IS_NOT_WAITING: Final[Any] = Job.queue_rank.is_null()
_IS_POLLED: Final[Any] = Job.state.in_([JobState.IN_DOUBT, JobState.PARSING]) & _IS_NOT_WAITING
"""The job's next step is to poll the provider."""


@dataclass(frozen=True)
class Due:
    """The work that a sweep claimed.

    Attributes:
        jobs: (job id, state, whether the file is where the next step needs it: in the store or, for a reserved job, at
            the provider).
        settlements: ids of jobs with an attempt whose cost is unknown or unexplained.
        erasures: ids of deleted documents with data left to erase.
        follow_ups: (job id, `FollowUpKind`).
    """

    jobs: Sequence[tuple[UUID, JobState, bool]]
    settlements: Sequence[UUID]
    deliveries: Sequence[UUID]
    erasures: Sequence[UUID]
    follow_ups: Sequence[tuple[UUID, str]]

    def __len__(self) -> int:
        return sum(map(len, (self.jobs, self.settlements, self.deliveries, self.erasures, self.follow_ups)))


def claim_due(
    now: datetime, until: datetime, limit: int, *, ahead: timedelta = timedelta(), include_polls: bool = True
) -> Due:
    """Claim up to `limit` due rows of each kind, oldest first, and make them due again at `until`.

    Jobs that wait for admission are left to `claim_waiting`. Concurrent schedulers skip each other's locked rows.

    Args:
        ahead: how early reserved jobs are claimed; the worker then waits for the permit.
        include_polls: False leaves jobs that need polling to `claim_polls`.
    """
    tables = {table for table, first in _first_due().items() if first <= (now + ahead if table is Job else now)}
    if not tables:
        return Due([], [], [], [], [])

    def claim(table: Any, due: Prepared[tuple[Any]], *moments: datetime) -> list[Any]:
        return _claim(table, until, due.rows(*moments, limit)) if table in tables else []

    with transaction():
        job_ids = claim(Job, _SENDABLE if include_polls else _SENDABLE_WITHOUT_POLLS, now + ahead, now)
        attempt_ids, drift_ids = claim(Attempt, _DUE_ATTEMPTS, now), claim(Drift, _DUE_DRIFTS, now)
        deliveries, erasures = claim(Delivery, _DUE_DELIVERIES, now), claim(Erasure, _DUE_ERASURES, now)
        follow_ups = _follow_ups(claim(FollowUp, _DUE_FOLLOW_UPS, now))
        return Due(_states(job_ids), _jobs_of(attempt_ids, drift_ids), deliveries, erasures, follow_ups)


def claim_waiting(now: datetime, until: datetime, limit: int) -> Sequence[UUID]:
    """Claim up to `limit` due jobs that wait for admission; see `claim_due`."""
    with transaction():
        return _claim(Job, until, _DUE_WAITING.rows(now, limit))


def next_waiting_due() -> datetime | None:
    """Return when the next job that waits for admission is due, or None."""
    with reading():
        [(first,)] = _FIRST_WAITING.rows()
    return first


def has_due_polls(now: datetime, minimum: int) -> bool:
    """True if at least `minimum` jobs are due for polling."""
    with reading():
        return len(_POLLS.rows(now, minimum)) >= minimum


def count_parsing(limit: int) -> int:
    """Count the jobs at the provider, up to `limit`."""
    with reading():
        return int(Job.select(Job.state).where(Job.state == JobState.PARSING).limit(limit).count())


def claim_polls(now: datetime, until: datetime, limit: int) -> Sequence[UUID]:
    """Claim up to `limit` jobs that are due for polling; see `claim_due`."""
    with transaction():
        return _claim(Job, until, _DUE_POLLS.rows(now, limit))


def _claim(table: Any, until: datetime, rows: Sequence[tuple[Any]]) -> list[Any]:
    ids = [row[0] for row in rows]
    if ids:
        keys = padded(ids)
        _by_keys(table, len(keys)).run({"due_at": until}, *keys)
    return ids


@cache
def _by_keys(table: Any, count: int) -> PreparedUpdate:
    key = primary_key_of(table)
    return PreparedUpdate(table, lambda *keys: key.in_(keys), *[key] * count)


def _due(key: Any, *conditions: Any) -> Prepared[tuple[Any]]:
    """Build a query for due rows, given the time and a limit. On PostgreSQL it skips locked rows."""
    return Prepared(
        lambda now, limit: _oldest(key, limit, key.model.due_at <= now, *conditions), Job.due_at, IntegerField()
    )


def _sendable(*conditions: Any) -> Prepared[tuple[Any]]:
    """Like `_due` for jobs, with an extra first parameter: the later time by which reserved jobs count as due."""

    def build(ahead: Any, now: Any, limit: Any) -> Any:
        sooner = (Job.due_at <= now) | (Job.state == JobState.RESERVED)
        return _oldest(Job.job_id, limit, Job.due_at <= ahead, sooner, _IS_NOT_WAITING, *conditions)

    return Prepared(build, Job.due_at, Job.due_at, IntegerField())


def _oldest(key: Any, limit: Any, *conditions: Any) -> Any:
    found = key.model.select(key).where(*conditions).order_by(key.model.due_at).limit(limit).tuples()
    return found.for_update(skip_locked=True) if is_postgres() else found


def _polls_query(now: Any, minimum: Any) -> Any:
    found = Job.select(Job.job_id).where(_IS_POLLED, Job.due_at <= now).limit(minimum)
    # Without ORDER BY, PostgreSQL may expect early matches and scan the whole table.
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
_DUE_FOLLOW_UPS: Final = _due(FollowUp.follow_up_id)


def _states(job_ids: Sequence[UUID]) -> list[tuple[UUID, JobState, bool]]:
    if not job_ids:
        return []
    keys = padded(job_ids)
    found = {job_id: (job_id, state, bool(has_file)) for job_id, state, has_file in _states_of(len(keys)).rows(*keys)}
    return [found[job_id] for job_id in job_ids]


@cache
def _states_of(count: int) -> Prepared[tuple[UUID, JobState, bool]]:
    # Not in WHERE: SQLite would scan the open attempts of all jobs for each job.
    file_id = Case(None, [(Attempt.state == AttemptState.OPEN, Attempt.file_id)])
    uploaded = Attempt.select(fn.COUNT(file_id) > 0).where(Attempt.job == Job.job_id)
    fetched = Document.select(Document.raw_sha256.is_null(False)).where(Document.document_id == Job.document)
    has_file = Case(None, [(Job.state == JobState.RESERVED, uploaded), (Job.state == JobState.RECEIVED, fetched)], True)
    found = Job.select(Job.job_id, Job.state, has_file).tuples()
    return Prepared(lambda *keys: found.where(Job.job_id.in_(keys)), *[Job.job_id] * count)


def _jobs_of(attempt_ids: Sequence[UUID], drift_ids: Sequence[Any]) -> list[UUID]:
    """Return the distinct jobs of these attempts and drifts."""
    # Two queries, because an OR would scan every attempt.
    drifts = Drift.select(Drift.attempt).where(Drift.drift_id.in_(drift_ids)) if drift_ids else ()
    ids = [*attempt_ids, *(drift.attempt_id for drift in drifts)]
    if not ids:
        return []
    return [row.job_id for row in Attempt.select(Attempt.job).where(Attempt.attempt_id.in_(ids)).distinct()]


def _follow_ups(ids: Sequence[int]) -> list[tuple[UUID, str]]:
    if not ids:
        return []
    return [(row.job_id, row.kind) for row in FollowUp.select().where(FollowUp.follow_up_id.in_(ids))]


def next_due() -> datetime | None:
    """Return when `claim_due` will next find something, or None."""
    return min(_first_due().values(), default=None)


def has_scheduled_work() -> bool:
    """True if any work is unfinished, whenever it is due."""
    return next_due() is not None or next_waiting_due() is not None


def _first_due() -> dict[Any, datetime]:
    """Return the earliest `due_at` of each table that has one, in one statement."""
    with reading():
        [row] = _FIRST_DUE.rows()
    return {table: Job.due_at.python_value(first) for table, first in zip(_TABLES, row, strict=True) if first}


def _first(table: Any, *conditions: Any) -> Any:
    # No parameters: with one, PostgreSQL replans on every run once the table is large.
    return table.select(fn.MIN(table.due_at)).where(table.due_at.is_null(False), *conditions)


_FIRST_DUE: Final[Prepared[tuple[Any, ...]]] = Prepared(
    lambda: Select(columns=[_first(Job, _IS_NOT_WAITING), *map(_first, _TABLES[1:])]).bind(database).tuples()
)


def wake(job_id: UUID, by: datetime) -> bool:
    """Make an unfinished job due no later than `by`. False if nothing changed."""
    with writing():
        return bool(Job.update(due_at=by).where(Job.job_id == job_id, Job.due_at > by).execute())


def move_poll(job_id: UUID, due_at: datetime, to: datetime) -> bool:
    """Move a job's next poll from `due_at` to `to`. False if the job is no longer waiting for that poll."""
    is_unchanged = (Job.state == JobState.PARSING) & (Job.due_at == due_at)
    with writing():
        return bool(Job.update(due_at=to).where(Job.job_id == job_id, is_unchanged).execute())


def wake_all(now: datetime) -> int:
    """Make unfinished work due now, except held erasures: at embedded start-up, and after the clock was set back."""
    is_held = (Erasure.why == TENANT_DELETED) & (Erasure.due_at > now + LONGEST_WAIT)
    woken = 0
    for table in _TABLES:
        update = table.update(due_at=now).where(table.due_at > now)
        if table is Erasure:
            update = update.where(~is_held)
        with writing():
            woken += update.execute()
    return woken
