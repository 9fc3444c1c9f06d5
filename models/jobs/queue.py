"""The admission queue, ordered by priority, then round-robin by tenant (see `queue_ranks`), then age."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum, auto
from functools import cache
from typing import Any, Final, NamedTuple
from uuid import UUID

from peewee import SQL, Select, Value, fn

from domain.job.states import WAITING, AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import BudgetKey, BudgetScope, Period
from models.db.compiled_queries import Prepared, PreparedUpdate, padded
from models.db.database import AdvisoryLock, advisory_lock, advisory_locks, database, is_postgres, reading, transaction
from models.tables import Attempt, Budget, Document, History, Job

_LOCK: Final = 0x61646D69
"""The key of PostgreSQL's advisory lock for admission (an arbitrary constant)."""


@dataclass
class Blocked:
    """Which jobs an admission pass skips.

    `room` has the remaining amount of each budget that refused a job; jobs that need more are skipped. `paying` skips
    every billable job, because the provider account has no credits or enough jobs are waiting to be sent.
    """

    room: dict[BudgetKey, Millicredits] = field(default_factory=dict)
    paying: bool = False

    @property
    def all_billable(self) -> bool:
        """True if no billable job can be admitted."""
        return self.paying or any(key.scope is BudgetScope.GLOBAL for key, free in self.room.items() if not free)

    def exhausted_subjects(self, scope: BudgetScope, tenant: str = "") -> list[str]:
        """The tenants, users or tokens whose budgets have run out. `tenant` is as in `BudgetKey`."""
        exhausted = (key for key, free in self.room.items() if not free)
        return [key.internal_subject for key in exhausted if (key.scope, key.tenant) == (scope, tenant)]


class Free(Enum):
    """The jobs that an admission pass never skips, because they may be parsed locally. None has a mode of its own."""

    ALL = auto()
    """In local mode."""
    NEW = auto()
    """In an outage in hybrid mode: those that are not deferred."""


@contextmanager
def admission_lock() -> Iterator[None]:
    """Open a transaction that holds the installation-wide admission lock."""
    with transaction():
        advisory_lock(_LOCK)
        yield


@contextmanager
def shared_admission_lock(job: Job) -> Iterator[None]:
    """Open a transaction for a job that skips the queue. It excludes only `admission_lock` and the job's duplicates.

    PostgreSQL makes it wait behind a waiting `admission_lock`, so new jobs cannot starve an admission pass.
    """
    locks = [AdvisoryLock(_LOCK, shared=True)]
    if job.work_key is not None:
        # Not the key of `lock_work_key`: that is taken after a job's row, and this before, so they could deadlock.
        locks.append(AdvisoryLock(~int(job.work_key[:15], 16)))
    with transaction():
        advisory_locks(*locks)
        yield


def set_estimate(job: Job, estimate: Millicredits) -> None:
    """Update a waiting job's estimate if its price has changed. Call it in a transaction."""
    if estimate != job.estimate:
        Job.update(estimate=estimate).where(Job.job_id == job.job_id, Job.queue_rank.is_null(False)).execute()
        job.estimate = estimate


def next_waiting(blocked: Blocked, *, free: Free | None = None) -> Job | None:
    """The next job to admit that is not blocked, with its document."""
    return next(iter(queue_heads(blocked, free=free)), None)


def queue_heads(blocked: Blocked, *, free: Free | None = None) -> Sequence[Job]:
    """The next job to admit, and the first job waiting for each budget, in order and without blocked jobs.

    With `free`, only the next job is returned.
    """
    if blocked.all_billable and not free:
        return ()
    if blocked == Blocked():
        first = _NEXT.first()
        if first is None or first.waits_for is None or free:
            return () if first is None else (first,)
    query = _waiting()
    pays_nothing = _may_be_free(free)
    if blocked.all_billable:
        query = query.where(pays_nothing)
    if tenants := blocked.exhausted_subjects(BudgetScope.TENANT):
        query = query.where(pays_nothing | Job.tenant.not_in(tenants))
    if users := blocked.exhausted_subjects(BudgetScope.USER):
        query = query.where(pays_nothing | Document.user_id.not_in(users))
    if tokens := blocked.exhausted_subjects(BudgetScope.TOKEN):
        query = query.where(pays_nothing | Job.token.is_null() | Job.token.not_in(tokens))
    partly = [pays_nothing | _is_outside(key) | (Job.estimate <= left) for key, left in blocked.room.items() if left]
    for tenant in {key.tenant for key, left in blocked.room.items() if key.tenant and not left}:
        users = blocked.exhausted_subjects(BudgetScope.USER, tenant)
        partly.append(pays_nothing | (Job.tenant != tenant) | Document.user_id.not_in(users))
    if partly:
        query = query.where(_all_of(partly))
    return query[:1] if free else _first_of_each(query, blocked)


def _may_be_free(free: Free | None) -> Any:
    if free is None:
        return Value(False)
    if free is Free.NEW:
        return Job.mode.is_null() & (Job.state != JobState.DEFERRED)
    return Job.mode.is_null()


def _all_of(conditions: Sequence[Any]) -> Any:
    """Combine conditions with AND in a balanced tree: a chain of hundreds is too deep for SQLite and Peewee."""
    half = len(conditions) // 2
    return conditions[0] if not half else _all_of(conditions[:half]) & _all_of(conditions[half:])


def _first_of_each(query: Any, blocked: Blocked) -> Sequence[Job]:
    """The first job waiting for each budget, and the first that no budget has refused, in order."""
    room = dict[str, int]()
    for key, free in blocked.room.items():
        for period in Period:  # A job that waits for one period's budget needs the other's too.
            name = str(replace(key, period=period))
            room[name] = min(free, room.get(name, free))
    rows = ", ".join([f"({database.param}, {database.param})"] * len(room)) or "('', 0)"
    known = [value for row in room.items() for value in row]
    ids = query.select(Job.job_id)
    of_each, values = ids.where(Job.waits_for == SQL("waited.name")).sql()
    of_none, more = ids.where(Job.waits_for.is_null()).sql()
    while True:
        found = database.execute_sql(
            f"{_WAITED_FOR}, room(name, free) AS (VALUES {rows})"  # noqa: S608 - all text is Peewee's or ours
            f" SELECT CASE WHEN {_MAY_FIT} THEN ({of_each}) END, 0"
            " FROM waited LEFT JOIN room ON room.name = waited.name"
            f" UNION ALL SELECT ({of_none}), (SELECT count(*) FROM waited)",
            (*known, *values, *more),
        ).fetchall()
        if max(groups for _, groups in found) > MAX_HEADS:
            return list(query)
        first = {job_id for job_id, _ in found if job_id is not None}
        jobs = _waiting_among(list(first))
        if len(jobs) == len(first):  # Otherwise a job was cancelled in between, and the one behind it is missing.
            return jobs


def _waiting_among(job_ids: Sequence[Any]) -> list[Job]:
    if not job_ids:
        return []
    ids = padded(job_ids)
    return _waiting_by_id(len(ids)).rows(*ids)


@cache
def _waiting_by_id(count: int) -> Prepared[Job]:
    return Prepared(lambda *ids: waiting_jobs().where(Job.job_id.in_(ids)), *[Job.job_id] * count)


MAX_HEADS: Final = 500
"""With more budgets than this, the whole queue is scanned instead."""
_WAITED_FOR: Final = f"""
WITH RECURSIVE every(name, number) AS (
    SELECT min(waits_for), 1 FROM job WHERE turn IS NOT NULL
    UNION ALL
    SELECT (SELECT min(waits_for) FROM job WHERE turn IS NOT NULL AND waits_for > every.name), number + 1
    FROM every WHERE every.name IS NOT NULL AND number <= {MAX_HEADS}
), waited AS (SELECT name FROM every WHERE name IS NOT NULL)"""  # noqa: S608
"""The budgets that jobs wait for, by a loose index scan: one index lookup per budget."""


_CHEAPEST: Final = """
(SELECT min(estimate) FROM job cheapest WHERE cheapest.turn IS NOT NULL AND cheapest.waits_for = waited.name)"""
"""What the cheapest job waiting for a budget needs: one index lookup."""
_MAY_FIT: Final = f"(room.free IS NULL OR room.free >= {_CHEAPEST})"
_CHEAPEST_BY_BUDGET: Final = f"""{_WAITED_FOR}
SELECT name, {_CHEAPEST} FROM waited
UNION ALL SELECT NULL, NULL FROM (
    SELECT 1 FROM job WHERE turn IS NOT NULL AND waits_for IS NULL ORDER BY priority DESC, turn LIMIT 1
) unrefused"""  # noqa: S608


def cheapest_by_budget() -> dict[str, int] | None:
    """The lowest estimate among the jobs that wait for each budget, or for `ACCOUNT`.

    None if that does not cover the whole queue: a job waits only for its turn, or there are too many budgets.
    """
    with reading():
        rows = database.obj.run_sql(_CHEAPEST_BY_BUDGET).fetchall()
    cheapest = {name: estimate or 0 for name, estimate in rows}
    return None if None in cheapest or len(cheapest) > MAX_HEADS else cheapest


def group_by_budget(key: BudgetKey, free: Millicredits) -> None:
    """Set `waits_for` on all waiting jobs that need more than a budget has left, so that a pass skips them together.

    This only speeds up admission: `waits_for` groups jobs and does not block them. Call it outside a transaction.
    A job stays with a budget whose whole limit it exceeds, because that is the one to raise.
    """
    query: Any = Job.select(Job.job_id).join(Document) if key.scope is BudgetScope.USER else Job.select(Job.job_id)
    elsewhere = Job.waits_for.is_null() | (Job.waits_for != str(key))
    query = query.where(Job.queue_rank.is_null(False), elsewhere, ~_is_outside(key), Job.estimate > free)
    too_small = Budget.select(Budget.budget).where(Budget.budget == Job.waits_for, Budget.amount < Job.estimate)
    query = query.where(~fn.EXISTS(too_small))
    query = query.order_by(Job.priority.desc(), Job.queue_rank, Job.created_at, Job.job_id).limit(BATCH_SIZE)
    if is_postgres():
        query = query.for_update(of=Job, skip_locked=True)
    while True:
        with transaction():
            found = [job_id for (job_id,) in query.tuples()]
            Job.update(waits_for=str(key)).where(Job.job_id.in_(found)).execute()
        if len(found) < BATCH_SIZE:
            return


BATCH_SIZE: Final = 1000
"""Rows changed per transaction."""


def _is_outside(key: BudgetKey) -> Any:
    """True for jobs that a budget does not limit."""
    match key.scope:
        case BudgetScope.GLOBAL:
            return Value(False)
        case BudgetScope.EACH_USER | BudgetScope.EACH_TENANT:  # They limit jobs only through inherited budgets.
            return Value(True)
        case BudgetScope.TENANT:
            return Job.tenant != key.subject
        case BudgetScope.USER if key.tenant:
            return (Document.user_id != key.internal_subject) | (Job.tenant != key.tenant)
        case BudgetScope.USER:
            return Document.user_id != key.internal_subject
        case BudgetScope.TOKEN:
            return Job.token.is_null() | (Job.token != key.subject)


def waiting_jobs() -> Any:
    """A query for the waiting jobs with their documents, in queue order."""
    query = Job.select(Job, Document).join(Document).where(Job.queue_rank.is_null(False), Job.state.in_(WAITING))
    return query.order_by(Job.priority.desc(), Job.queue_rank, Job.created_at, Job.job_id)


def _waiting() -> Any:
    return waiting_jobs().limit(1)


_NEXT: Final[Prepared[Job]] = Prepared(_waiting)
_FIRST_UNREFUSED: Final[Prepared[Any]] = Prepared(
    lambda: (
        Job.select(Job.job_id, Job.priority)
        .where(Job.queue_rank.is_null(False), Job.waits_for.is_null())
        .order_by(Job.priority.desc(), Job.queue_rank)
        .limit(1)
    )
)


def _first_waiting() -> Any:
    # Without ORDER BY, PostgreSQL scans finished jobs until it finds a waiting one.
    return (
        Job.select(Job.job_id)
        .where(Job.queue_rank.is_null(False))
        .order_by(Job.priority.desc(), Job.queue_rank)
        .limit(1)
    )


def _is_unsent() -> Any:
    # An attempt that has failed does not count: the provider may never accept it, while it accepts others.
    return (Attempt.state == AttemptState.OPEN) & (Attempt.provenance == Provenance.REAL) & (Attempt.tries == 0)


def _backlog() -> Any:
    unsent = Attempt.select(fn.COUNT(Attempt.attempt_id)).where(_is_unsent())
    return Select(columns=[_first_waiting(), unsent]).bind(database).tuples()


_FIRST_WAITING: Final[Prepared[Any]] = Prepared(lambda: _first_waiting().tuples())
_FIRST_TWO: Final[Prepared[tuple[UUID]]] = Prepared(lambda: _first_waiting().limit(2).tuples())
_BACKLOG: Final[Prepared[tuple[Any, int]]] = Prepared(_backlog)


class Backlog(NamedTuple):
    """Whether any job is in the queue, and how many billable attempts are admitted and not yet sent."""

    has_waiting: bool
    unsent: int


def backlog() -> Backlog:
    """The current backlog, in one statement."""
    with reading():
        [(first, unsent)] = _BACKLOG.rows()
    return Backlog(first is not None, unsent)


def has_waiting() -> bool:
    with reading():
        return _FIRST_WAITING.first() is not None


def has_waiting_besides(job: Job) -> bool:
    """True if another job is in the queue."""
    with reading():
        return any(job_id != job.job_id for (job_id,) in _FIRST_TWO.rows())


def first_in_line(tenant: str) -> Job | None:
    """A tenant's next job, if it would be sent ahead of the unsent backlog once it is admitted.

    That is so unless the tenant has an unsent job of the same or a higher priority, or a more urgent job is queued.
    """
    with reading():
        job = _FIRST_OF_TENANT.first(tenant)
        if job is None or _UNSENT_OF_TENANT.first(tenant, job.priority) is not None:
            return None
        most_urgent = _FIRST_UNREFUSED.first()
    return job if most_urgent is None or most_urgent.priority <= job.priority else None


def _first_of_tenant(tenant: Any) -> Any:
    query = waiting_jobs().where(Job.tenant == tenant, Job.waits_for.is_null())
    return query.order_by(Job.priority.desc(), Job.queue_rank).limit(1)


def _unsent_of_tenant(tenant: Any, priority: Any) -> Any:
    # A subquery for each attempt, so that the few unsent attempts are read, and not the tenant's many jobs.
    is_ahead = (Job.tenant == tenant) & (Job.priority >= priority)
    job_is_ahead = Job.select(is_ahead).where(Job.job_id == Attempt.job)
    return Attempt.select(Attempt.attempt_id).where(_is_unsent(), job_is_ahead).limit(1).tuples()


_FIRST_OF_TENANT: Final[Prepared[Job]] = Prepared(_first_of_tenant, Job.tenant)
_UNSENT_OF_TENANT: Final[Prepared[Any]] = Prepared(_unsent_of_tenant, Job.tenant, Job.priority)


def clear_waits_for(job: Job) -> None:
    """Record that a job now waits only for sending capacity. Call it under the admission lock or the job's."""
    if job.waits_for is not None:
        Job.update(waits_for=None).where(Job.job_id == job.job_id, Job.queue_rank.is_null(False)).execute()


def has_waiting_for_capacity() -> bool:
    """True if a job waits that no budget has refused, because too many others were waiting to be sent."""
    with reading():
        return _FIRST_UNREFUSED.first() is not None


def has_waiting_for_budget(keys: Sequence[BudgetKey | str]) -> bool:
    """True if a job waits that one of these budgets refused.

    A concurrent refusal may be missed; the scheduler checks the queue every minute.
    """
    with reading():
        return _first_refused_by(len(keys)).first(*map(str, keys)) is not None


@cache
def _first_refused_by(budgets: int) -> Prepared[Job]:
    # Without ORDER BY, PostgreSQL scans finished jobs until it finds a waiting one.
    first = Job.select(Job.job_id).where(Job.queue_rank.is_null(False)).order_by(Job.waits_for).limit(1)
    return Prepared(lambda *names: first.where(Job.waits_for.in_(names)), *[Job.waits_for] * budgets)


def was_deferred(job: Job) -> bool:
    """True if a job has been deferred at some time."""
    with reading():
        return History.select().where(History.job_id == job.job_id, History.after == JobState.DEFERRED).exists()


def is_ahead(waiting: Job, new: Job, queue_rank: int) -> bool:
    """True if a waiting job would start before a new one that took the position `queue_rank`."""
    if waiting.priority != new.priority:
        return bool(waiting.priority > new.priority)
    return (waiting.queue_rank, waiting.created_at) <= (queue_rank, new.created_at)


def queue_position(job: Job) -> int:
    """The number of jobs ahead of a waiting job."""
    ahead = (Job.priority > job.priority) | (
        (Job.priority == job.priority)
        & ((Job.queue_rank < job.queue_rank) | ((Job.queue_rank == job.queue_rank) & (Job.created_at < job.created_at)))
    )
    with reading():
        return Job.select().where(Job.queue_rank.is_null(False), ahead).count()


def wake_deferred(now: datetime) -> int:
    """Make every deferred job due after a limit has changed."""
    return _wake_deferred(Job.select(Job.job_id), now)


def wake_over_limit(key: BudgetKey, largest_job: Millicredits, now: datetime) -> None:
    """Make due the deferred jobs that a budget may limit, and that need more than `largest_job`."""
    jobs: Any = Job.select(Job.job_id).where(Job.estimate > largest_job)
    if key.scope is BudgetScope.USER:
        jobs = jobs.join(Document)
    if not key.scope.is_default:
        jobs = jobs.where(~_is_outside(key))
    _wake_deferred(jobs, now)


def _wake_deferred(jobs: Any, now: datetime) -> int:
    """Make the deferred ones of `jobs` due, in batches to keep row locks short."""
    waits = [Job.queue_rank.is_null(False), Job.state == JobState.DEFERRED]
    woken = 0
    last = UUID(int=0)
    while True:
        with transaction():
            chunk = jobs.where(*waits, Job.job_id > last).order_by(Job.job_id).limit(BATCH_SIZE)
            found = [job_id for (job_id,) in chunk.tuples()]
            # Repeat the conditions: a row may have changed while the update waited for its lock.
            woken += int(Job.update(due_at=now).where(Job.job_id.in_(found), *waits).execute())
        if len(found) < BATCH_SIZE:
            return woken
        last = found[-1]


def wake_next(now: datetime) -> None:
    """Make the first waiting job due, so that the scheduler starts an admission pass.

    The caller may hold other locks, so locked jobs are skipped; they are being processed anyway.
    """
    with transaction():
        for (job_id,) in _FIRST_NOT_LOCKED.rows():
            _ONE.run({"due_at": now}, job_id)


def _first_not_locked() -> Any:
    query = _first_waiting()
    return (query.for_update(skip_locked=True) if is_postgres() else query).tuples()


_FIRST_NOT_LOCKED: Final[Prepared[tuple[UUID]]] = Prepared(_first_not_locked)
_ONE: Final = PreparedUpdate(Job, lambda job_id: Job.job_id == job_id, Job.job_id)
