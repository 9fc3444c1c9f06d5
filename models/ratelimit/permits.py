"""Queries on permits (the table `slot`): the calls that count against a limit, and their leases.

A permit in use is a lease. Its process renews `at`, and the permits of a process that died expire by themselves.
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Final, NamedTuple
from uuid import UUID

from peewee import SQL, Tuple, fn

from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.policy import ABANDONED_AFTER, PERMIT_LEASE, STALLED_AFTER, EndpointGroup
from models.db.compiled_queries import Prepared, PreparedUpdate
from models.db.database import reading, writing
from models.service_tables import Permit
from models.tables import Attempt, Job

GRACE: Final = timedelta(seconds=2)
"""How long after its time an unclaimed permit keeps its place ahead of later ones."""
DEFAULT_CALL_DURATION: Final = timedelta(milliseconds=50)
MAX_CALL_ESTIMATE: Final = timedelta(seconds=5)
MAX_PARSE_DURATION: Final = timedelta(days=1)
PAGE_SIZE: Final = 64
LOST: Final = "lost"
"""The stored outcome of a call that says nothing about the provider's health."""

# Both spell out what the index of open permits needs.
IS_WAITING: Final[Any] = Permit.done_at.is_null() & Permit.used_at.is_null()
IS_IN_PROGRESS: Final[Any] = Permit.done_at.is_null() & Permit.used_at.is_null(False)
UPDATE_PERMIT: Final = PreparedUpdate(Permit, lambda permit_id: Permit.permit_id == permit_id, Permit.permit_id)
_HAS_RANK: Final = Permit.queue_rank > SQL("0")
"""Literally the condition of the index `slot_by_turn`, or SQLite would not use it."""
WAITING_ORDER: Final = (Permit.priority.desc(), Permit.queue_rank, Permit.permit_id)


class Place(NamedTuple):
    """A permit's place among the waiting ones. A permit that is not stored yet comes last among its equals."""

    priority: int = 0
    queue_rank: int = 0
    permit_id: int | None = None

    def select_ahead(self, query: Any) -> Any:
        """Limit a query to the permits that come before this place."""
        is_earlier = Permit.queue_rank <= self.queue_rank
        if self.permit_id is not None:
            is_earlier = Tuple(Permit.queue_rank, Permit.permit_id) < Tuple(self.queue_rank, self.permit_id)
        return query.where((Permit.priority > self.priority) | ((Permit.priority == self.priority) & is_earlier))


def next_place(group: EndpointGroup, job_id: UUID | None, now: datetime) -> Place:
    """The place of a new permit. Reads wait in the order in which they came.

    Permits to send wait as jobs do in `models.jobs.queue`: each tenant has one permit in each turn, and a tenant
    without a backlog joins the turn that is being served.
    """
    owner = None if group is EndpointGroup.READ or job_id is None else _OWNER.first(job_id)
    if owner is None:
        return Place()
    tenant, priority = owner
    [(front,)] = _FRONT_RANK.rows(group, priority, now - GRACE)
    if front is None:
        [(last,)] = _LAST_RANK.rows(group, priority)
        return Place(priority, (last or 0) + 1)
    [(own_last,)] = _LAST_RANK_OF_TENANT.rows(group, priority, front, tenant)
    return Place(priority, front if own_last is None else own_last + 1)


def _select_front_rank(group: Any, priority: Any, since: Any) -> Any:
    # Not MIN over `slot_by_turn`, which would first read the permits of all calls that have ended.
    query = Permit.select(fn.MIN(fn.NULLIF(Permit.queue_rank, SQL("0")))).where(Permit.group == group, IS_WAITING)
    return query.where(Permit.priority == priority, Permit.at > since).tuples()


def _select_last_rank(group: Any, priority: Any) -> Any:
    query = Permit.select(fn.MAX(Permit.queue_rank))
    return query.where(Permit.group == group, Permit.priority == priority, _HAS_RANK).tuples()


def _select_last_rank_of_tenant(group: Any, priority: Any, front: Any, tenant: Any) -> Any:
    query = _select_last_rank(group, priority).join(Job, on=(Job.job_id == Permit.job_id))
    return query.where(Permit.queue_rank >= front, Job.tenant == tenant)


_OWNER: Final[Prepared[tuple[str, int]]] = Prepared(
    lambda job_id: Job.select(Job.tenant, Job.priority).where(Job.job_id == job_id).tuples(), Job.job_id
)
_FRONT_RANK: Final[Prepared[tuple[int | None]]] = Prepared(_select_front_rank, Permit.group, Permit.priority, Permit.at)
_LAST_RANK: Final[Prepared[tuple[int | None]]] = Prepared(_select_last_rank, Permit.group, Permit.priority)
_LAST_RANK_OF_TENANT: Final[Prepared[tuple[int | None]]] = Prepared(
    _select_last_rank_of_tenant, Permit.group, Permit.priority, Permit.queue_rank, Job.tenant
)


class StoredCalls:
    """The `Calls` of one group, or of all groups, read on demand. Use it under the limiter's lock.

    Args:
        before: only the permits before this place are ahead. By default all waiting permits are.
        schedule: the times of the permits ahead, in order, if the caller knows them. It may append to the list.
        queue: the calls whose waiting permits are ahead, if not this object's own.
    """

    def __init__(
        self,
        group: EndpointGroup | None,
        now: datetime,
        *,
        before: Place | None = None,
        schedule: list[datetime] | None = None,
        queue: StoredCalls | None = None,
    ) -> None:
        self._group, self._now, self._before, self._schedule, self._queue = group, now, before, schedule, queue
        self._pages: dict[int, list[datetime]] = {}

    @cached_property
    def start_times(self) -> list[datetime]:
        """When each of the calls in progress started."""
        return [permit.used_at for permit in _IN_PROGRESS.rows() if self._group in {None, permit.group}]

    @property
    def in_progress(self) -> int:
        return len(self.start_times)

    @property
    def stalled(self) -> int:
        return sum(started <= self._now - STALLED_AFTER for started in self.start_times)

    @property
    def ahead(self) -> int:
        if self._queue is not None:
            return self._queue.ahead
        return self._count_and_latest[0] if self._schedule is None else len(self._schedule)

    @cached_property
    def typical_duration(self) -> timedelta:
        latest: Any = Permit.select(Permit.used_at, Permit.done_at).where(Permit.done_at.is_null(False))
        latest = latest if self._group is None else latest.where(Permit.group == self._group)
        durations = [done_at - used_at for used_at, done_at in latest.order_by(Permit.done_at.desc()).limit(5).tuples()]
        if not durations:
            return DEFAULT_CALL_DURATION
        return min(sum(durations, timedelta()) / len(durations), MAX_CALL_ESTIMATE)

    def scheduled_at(self, rank: int) -> datetime:
        if self._queue is not None:
            return self._queue.scheduled_at(rank)
        if self._schedule is not None:
            return self._schedule[-rank]
        if rank == 1:
            return self._count_and_latest[1]
        # Not `get`, which ignores the offset.
        last_first = (Permit.priority, Permit.queue_rank.desc(), Permit.permit_id.desc())
        [permit] = self._select_ahead(Permit.at).order_by(*last_first).offset(rank - 1).limit(1)
        at: datetime = permit.at
        return at

    def ended_at(self, rank: int) -> datetime | None:
        # Only replanning asks for many ranks.
        size = 1 if self._schedule is None else PAGE_SIZE
        page, index = divmod(rank - 1, size)
        if page not in self._pages:
            bounds = size, page * size
            rows = _ENDS.rows(*bounds) if self._group is None else _ENDS_OF_GROUP.rows(self._group, *bounds)
            self._pages[page] = [done_at for (done_at,) in rows]
        return self._pages[page][index] if index < len(self._pages[page]) else None

    @cached_property
    def _count_and_latest(self) -> tuple[int, datetime]:
        [(count, latest)] = self._select_ahead(fn.COUNT(Permit.permit_id), fn.MAX(Permit.at)).tuples()
        return count, Permit.at.python_value(latest)

    def _select_ahead(self, *columns: Any) -> Any:
        ahead = Permit.select(*columns).where(Permit.group == self._group, IS_WAITING, Permit.at > self._now - GRACE)
        return ahead if self._before is None else self._before.select_ahead(ahead)


def _select_ends(limit: Any, offset: Any) -> Any:
    ended = Permit.select(Permit.done_at).where(Permit.done_at.is_null(False))
    return ended.order_by(Permit.done_at.desc()).limit(limit).offset(offset).tuples()


_ENDS: Final[Prepared[tuple[datetime]]] = Prepared(_select_ends, Permit.permit_id, Permit.permit_id)
_ENDS_OF_GROUP: Final[Prepared[tuple[datetime]]] = Prepared(
    lambda group, limit, offset: _select_ends(limit, offset).where(Permit.group == group),
    *(Permit.group, Permit.permit_id, Permit.permit_id),
)
_IN_PROGRESS: Final[Prepared[Any]] = Prepared(
    lambda: Permit.select().where(Permit.group.in_(list(EndpointGroup)), IS_IN_PROGRESS)
)
_OPEN_PERMIT: Final[Prepared[Permit]] = Prepared(
    lambda group, holder: Permit.select().where(
        Permit.group == group, Permit.holder == holder, Permit.done_at.is_null()
    ),
    *(Permit.group, Permit.holder),
)


def find_open_permit(group: EndpointGroup, holder: UUID) -> Permit | None:
    """The holder's permit that is waiting or in use. There is at most one."""
    return _OPEN_PERMIT.first(group, holder)


def last_answered_at(group: EndpointGroup, holder: UUID, since: datetime) -> datetime | None:
    """When the holder's last call ended, if that was after `since`."""
    ended = Permit.select(fn.MAX(Permit.done_at)).where(
        Permit.group == group, Permit.done_at > since, Permit.holder == holder
    )
    with reading():
        latest: datetime | None = Permit.done_at.python_value(ended.scalar())
    return latest


def count_calls(*, since: datetime) -> int:
    """How many calls of all groups are in progress, or ended after `since`."""
    return len(_IN_PROGRESS.rows()) + int(Permit.select().where(Permit.done_at > since).count())


def count_jobs_needing_calls(*, limit: int) -> int:
    """Count the jobs that are at the provider or about to be sent, up to `limit`."""
    states = (JobState.RESERVED, JobState.SUBMITTING, JobState.IN_DOUBT, JobState.PARSING)
    return int(Job.select(Job.state).where(Job.due_at.is_null(False), Job.state.in_(states)).limit(limit).count())


def attempts_in_flight(now: datetime) -> int:
    """How many attempts are at the provider, or have a permit to be sent."""
    # No parse takes this long. An older attempt went to an address or project that can no longer be polled.
    is_recent = Attempt.submitted_at.is_null() | (Attempt.submitted_at > now - MAX_PARSE_DURATION)
    is_sent = Attempt.state.in_((AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT))
    at_provider = Attempt.select().where(is_sent, Attempt.provenance == Provenance.REAL, is_recent)
    permitted = (
        Permit.select(Permit.permit_id)
        .join(Attempt, on=(Attempt.attempt_id == Permit.holder))
        .where(Permit.group == EndpointGroup.CREATE, IS_IN_PROGRESS, Attempt.state == AttemptState.OPEN)
    )
    # In this order, so that an attempt that is sent between the two counts is not missed.
    return int(permitted.count()) + int(at_provider.count())


def clamp_to(now: datetime) -> None:
    """After the clock was set back, move the starts, renewals and ends that now lie in the future to `now`."""
    Permit.update(used_at=now).where(Permit.used_at > now).execute()
    Permit.update(at=now).where(Permit.used_at.is_null(False), Permit.at > now).execute()
    Permit.update(done_at=now).where(Permit.done_at > now).execute()


def renew_leases(permit_ids: Collection[int], now: datetime) -> None:
    """Extend the leases of calls in progress. This needs no limiter lock, which a frozen process might hold."""
    with writing():
        Permit.update(at=now).where(Permit.permit_id.in_(permit_ids), Permit.done_at.is_null()).execute()


def expire_leases(now: datetime, alive: Collection[int]) -> None:
    """End the calls whose lease has expired or that are past the client's deadline.

    Args:
        alive: this process's own permits. Their calls go on even if the leases could not be renewed.
    """
    with reading():
        permits = _IN_PROGRESS.rows()
    for permit in permits:
        ends_at = permit.used_at + ABANDONED_AFTER[EndpointGroup(permit.group)]
        if permit.permit_id not in alive:
            ends_at = min(ends_at, permit.at + PERMIT_LEASE)
        if ends_at <= now:
            is_unchanged = (Permit.permit_id == permit.permit_id) & (Permit.at == permit.at) & Permit.done_at.is_null()
            with writing():
                Permit.update(done_at=ends_at, outcome=LOST).where(is_unchanged).execute()


def end_all_calls(now: datetime) -> None:
    """End every call in progress. For the start of an installation's only process."""
    with writing():
        Permit.update(done_at=now, outcome=LOST).where(IS_IN_PROGRESS, Permit.used_at <= now).execute()
