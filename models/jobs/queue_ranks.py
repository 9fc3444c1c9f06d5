"""The positions in the admission queue, which make tenants of one priority take turns.

A waiting job has a position, `queue_rank`. A tenant's jobs get increasing positions, starting no lower than the front,
which is the one last admitted (start-time fair queueing). So one tenant's backlog does not delay another's first job.
"""

from typing import Any, Final

from peewee import fn

from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, writing
from models.tables import ALL_TENANTS, Job, TenantQueuePosition

FIRST_RANK: Final = 1


def first_rank(job: Job) -> int:
    """The position for a job that was admitted and must wait again: behind no waiting or future job of its priority."""
    with reading():
        [(front, first_waiting)] = _FRONT_AND_FIRST.rows(job.priority)
    return int(min(front, first_waiting or front))


def take_rank(job: Job) -> int:
    """The position behind the other waiting jobs of a job's tenant."""
    with writing():
        [(queue_rank,)] = _TAKE_RANK.rows(job.priority, job.tenant)
    return int(queue_rank)


def next_rank(job: Job) -> int:
    """The position that `take_rank` would give a job now."""
    with reading():
        [(front, last_taken)] = _FRONT_AND_LAST_TAKEN.rows(job.priority, job.tenant)
    return int(max(front, (last_taken or 0) + 1))


def record_admitted(job: Job) -> None:
    """Move the front to a job's position. Call it in the admission step."""
    _SET_FRONT.run(job.priority, job.queue_rank or FIRST_RANK)


def record_overtaking(job: Job) -> None:
    """Count a turn for a job that skipped refused ones, as if it had queued. They then stay ahead of later jobs.

    Call it outside a transaction, where the front's row is not locked across a round trip.
    """
    queue_rank = take_rank(job)
    with writing():
        _SET_FRONT.run(job.priority, queue_rank)


def level_ranks(priority: int) -> None:
    """Give all tenants an equal start when the queue is empty. Jobs that skip an empty queue take no position."""
    with writing():
        if (last := _LAST_RANK.rows(priority)[0][0]) is not None:
            _SET_FRONT.run(priority, last)


def _front(priority: Any) -> Any:
    front: Any = TenantQueuePosition.alias("front")
    stored = front.select(front.queue_rank).where(front.priority == priority, front.tenant == ALL_TENANTS)
    return fn.COALESCE(stored, FIRST_RANK)


def _front_and_first(priority: Any) -> Any:
    query = Job.select(_front(priority), fn.MIN(Job.queue_rank))
    return query.where(Job.queue_rank.is_null(False), Job.priority == priority).tuples()


def _front_and_last_taken(priority: Any, tenant: Any) -> Any:
    query = TenantQueuePosition.select(_front(priority), fn.MAX(TenantQueuePosition.queue_rank))
    return query.where(TenantQueuePosition.priority == priority, TenantQueuePosition.tenant == tenant).tuples()


def _take_rank(priority: Any, tenant: Any) -> Any:
    greater = fn.GREATEST if is_postgres() else fn.MAX
    query = TenantQueuePosition.insert(priority=priority, tenant=tenant, queue_rank=_front(priority)).on_conflict(
        conflict_target=_PLACE,
        update={TenantQueuePosition.queue_rank: greater(TenantQueuePosition.queue_rank + 1, _front(priority))},
    )
    return query.returning(TenantQueuePosition.queue_rank).tuples()


def _last_rank(priority: Any) -> Any:
    query = TenantQueuePosition.select(fn.MAX(TenantQueuePosition.queue_rank))
    return query.where(TenantQueuePosition.priority == priority).tuples()


def _set_front(priority: Any, queue_rank: Any) -> Any:
    query = TenantQueuePosition.insert(priority=priority, tenant=ALL_TENANTS, queue_rank=queue_rank)
    return query.on_conflict(conflict_target=_PLACE, preserve=[TenantQueuePosition.queue_rank])


_PLACE: Final = (TenantQueuePosition.priority, TenantQueuePosition.tenant)
_FRONT_AND_FIRST: Final[Prepared[tuple[int, int | None]]] = Prepared(_front_and_first, Job.priority)
_FRONT_AND_LAST_TAKEN: Final[Prepared[tuple[int, int | None]]] = Prepared(_front_and_last_taken, *_PLACE)
_TAKE_RANK: Final[Prepared[tuple[int]]] = Prepared(_take_rank, *_PLACE)
_LAST_RANK: Final[Prepared[tuple[int | None]]] = Prepared(_last_rank, TenantQueuePosition.priority)
_SET_FRONT: Final[Prepared[Any]] = Prepared(_set_front, TenantQueuePosition.priority, TenantQueuePosition.queue_rank)
