"""The event outbox: one row per event and target, due until it is delivered."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final
from uuid import UUID, uuid4

from peewee import Case, fn

from domain.errors import NotFound
from domain.reach import EVERYTHING, Reach
from domain.wire.events import EventType
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared, create_once
from models.db.database import reading, retry_on_reconnect, transaction
from models.jobs.visibility import jobs_of_others, within
from models.tables import Delivery, Document, Job

GIVE_UP_AFTER: Final = timedelta(days=3)
"""How long a delivery is retried. An old signing key is no longer needed after this long."""
EVENTS: Final = "events"
"""The target that stands for the events exchange."""


def is_given_up(delivery: Delivery, now: datetime, *, refused: bool = False) -> bool:
    """True if a delivery has failed for too long to retry. An outage of the events exchange never counts.

    Args:
        refused: the exchange is up, but a subscriber's queue rejected the event.
    """
    is_overdue = now - (delivery.retried_at or delivery.created_at) > GIVE_UP_AFTER
    return is_overdue and (refused or delivery.target != EVENTS)


@dataclass(frozen=True)
class EventSubject:
    """What an event is about: a tenant's job or batch or, if all fields are None, the service.

    Only job events are deduplicated here. For other events that is the caller's task.
    """

    tenant: str | None = None
    job_id: UUID | None = None
    batch_id: UUID | None = None


def targets_of(callback_url: str | None, *, exchange: bool) -> Sequence[str]:
    """Return the targets of a job's or batch's events. `exchange` says whether there is an events exchange."""
    return [*([EVENTS] if exchange else []), *([] if callback_url is None else [callback_url])]


def add_deliveries(
    subject: EventSubject, event_type: str, bodies: dict[str, str], now: datetime, *, due_at: datetime | None = None
) -> Sequence[UUID]:
    """Add an event for each target, once. Call it in the transaction that makes the change the event reports.

    Args:
        bodies: CloudEvents JSON by target.
        due_at: when the scheduler sends it. Set it later than `now` if the caller sends it, to avoid a duplicate.

    Returns:
        The new deliveries' ids; none if the event already exists.
    """
    return [added.delivery_id for added in create_deliveries(subject, event_type, bodies, now, due_at=due_at)]


def create_deliveries(
    subject: EventSubject, event_type: str, bodies: dict[str, str], now: datetime, *, due_at: datetime | None = None
) -> list[Delivery]:
    """Like `add_deliveries`, but returns the rows, for a caller that delivers them without reading them again."""
    created = []
    with transaction():
        for target, body in bodies.items():
            added = create_once(
                Delivery,
                delivery_id=uuid4(),
                job=subject.job_id,
                batch_id=subject.batch_id,
                tenant=subject.tenant,
                event_type=event_type,
                target=target,
                body=body,
                created_at=now,
                due_at=due_at or now,
            )
            if added is not None:
                created.append(added)
    return created


def find_open(delivery_id: UUID) -> Delivery | None:
    """Return the delivery, unless it was delivered or given up."""
    with reading():
        return _OPEN.first(delivery_id)


_OPEN: Final[Prepared[Delivery]] = Prepared(
    lambda delivery_id: Delivery.select().where(Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)),
    Delivery.delivery_id,
)


MIN_RESEND_INTERVAL: Final = timedelta(minutes=1)


class DeliveryState(StrEnum):
    """The current state of a callback delivery."""

    OPEN = "open"
    DELIVERED = "delivered"
    GIVEN_UP = "given_up"


def state_of(delivery: Delivery) -> DeliveryState:
    if delivery.due_at is not None:
        return DeliveryState.OPEN
    return DeliveryState.GIVEN_UP if delivery.delivered_at is None else DeliveryState.DELIVERED


IS_FAILING: Final = Delivery.due_at.is_null(False) & Delivery.last_error.is_null(False)


def is_failing(delivery: Delivery) -> bool:
    """True if the delivery's last try failed, and it will be tried again."""
    return delivery.due_at is not None and delivery.last_error is not None


class StateFilter(StrEnum):
    """A state of deliveries. `failing` are the open ones whose last try failed. `failed` adds those given up."""

    OPEN = "open"
    DELIVERED = "delivered"
    GIVEN_UP = "given_up"
    FAILING = "failing"
    FAILED = "failed"


@dataclass(frozen=True)
class DeliveryFilter:
    """Selects callback deliveries. None matches any value."""

    reach: Reach = EVERYTHING
    state: StateFilter | None = None
    job_id: UUID | None = None


_CONDITIONS: Final[Mapping[StateFilter, Any]] = {
    StateFilter.OPEN: Delivery.due_at.is_null(False),
    StateFilter.DELIVERED: Delivery.delivered_at.is_null(False),
    StateFilter.GIVEN_UP: Delivery.given_up_at.is_null(False),
    StateFilter.FAILING: IS_FAILING,
    StateFilter.FAILED: IS_FAILING | Delivery.given_up_at.is_null(False),
}


def list_deliveries(filters: DeliveryFilter, limit: int, after: Delivery | None = None) -> Sequence[Delivery]:
    """Return callback deliveries, newest first. `after` is the last one of the previous page."""
    query = callback_deliveries(filters.reach)
    if after is not None:
        later = (Delivery.created_at < after.created_at) | (Delivery.delivery_id > after.delivery_id)
        query = query.where(Delivery.created_at <= after.created_at, later)
    if filters.state is not None:
        query = query.where(_CONDITIONS[filters.state])
    if filters.job_id is not None:
        query = query.where(Delivery.job == filters.job_id)
    with reading():
        return list(query.order_by(Delivery.created_at.desc(), Delivery.delivery_id).limit(limit))


def filenames_of(deliveries: Sequence[Delivery]) -> dict[UUID | None, str | None]:
    """Return the file names of the deliveries' jobs, by job id. Deleted documents are left out."""
    job_ids = [delivery.job_id for delivery in deliveries if delivery.job_id is not None]
    name = fn.coalesce(Job.replaced_filename, Document.filename)
    query: Any = Job.select(Job.job_id, name).join(Document)
    with reading():
        return dict(query.where(Job.job_id.in_(job_ids), Document.deleted_at.is_null()).tuples())


def budget_of(delivery: Delivery) -> str | None:
    """Return the key of the budget that an alert is about, or `ACCOUNT` for the provider's credits."""
    if delivery.event_type not in (EventType.THRESHOLD, EventType.EXHAUSTED) or not delivery.body:
        return None
    return str(json.loads(delivery.body)["data"]["budget"])


def callback_deliveries(reach: Reach) -> Any:
    """Build a query for the deliveries in reach that go to a URL."""
    query = Delivery.select().where(Delivery.target != EVENTS)
    if reach.tenant is not None:
        query = query.where(Delivery.tenant == reach.tenant)
    if reach.user_id is not None:
        is_own_job = Delivery.job.in_(within(Job.select(Job.job_id), reach))
        is_own_batch = Delivery.batch_id.is_null(False) & ~fn.EXISTS(jobs_of_others(Delivery.batch_id, reach.user_id))
        query = query.where(is_own_job | is_own_batch)
    return query


def events_of_job(job_id: UUID) -> Sequence[Delivery]:
    """Return a job's deliveries to all targets, oldest first."""
    with reading():
        return list(Delivery.select().where(Delivery.job == job_id).order_by(Delivery.created_at, Delivery.delivery_id))


def get_delivery(delivery_id: UUID, reach: Reach) -> Delivery:
    """Return a callback delivery that is in reach, or raise `NotFound`."""
    with reading():
        found: Delivery | None = callback_deliveries(reach).where(Delivery.delivery_id == delivery_id).first()
        if found is None:
            raise NotFound(f"Delivery {delivery_id} not found.")
        return found


def may_be_resent(now: datetime) -> Any:
    """Build the condition that a delivery was not resent within the last minute (flood protection)."""
    return Delivery.retried_at.is_null() | (Delivery.retried_at < now - MIN_RESEND_INTERVAL)


def resend(delivery_id: UUID, *, initiator: str, now: datetime, due_at: datetime) -> bool:
    """Send a finished or failing delivery again, with the same event and event id.

    A failing one keeps its error and its tries, so that it counts as failing until it is delivered.

    Args:
        due_at: when the scheduler sends it. Set it later than `now` if the caller enqueues it, to avoid a duplicate.

    Returns:
        False if its body was erased, its first try has not ended, or it was resent within the last minute.
    """
    allowed = (Delivery.delivery_id == delivery_id) & (Delivery.body != "") & may_be_resent(now)
    again = {"due_at": due_at, "retried_at": now, "release_at": None}
    reopened = {"delivered_at": None, "given_up_at": None, "last_error": None, "tries": 0}
    with transaction():
        updated = Delivery.update(**again).where(allowed, IS_FAILING).execute()
        if not updated:
            updated = Delivery.update(**again, **reopened).where(allowed, Delivery.due_at.is_null()).execute()
        if updated:
            record_change(ChangeKind.DELIVERY_RESENT, str(delivery_id), initiator=initiator, now=now)
    return bool(updated)


def mark_delivered(delivery_id: UUID, now: datetime) -> None:
    """Record a successful delivery."""
    retry_on_reconnect(lambda: _MARK_DELIVERED.run(now, delivery_id))


_BODY_TO_KEEP: Final = Case(Delivery.event_type, [(EventType.DELETION_REQUESTED.value, "")], Delivery.body)
"""A deleted document's events are erased once they are delivered. Its erasure finds only those of its jobs."""
_MARK_DELIVERED: Final[Prepared[Any]] = Prepared(
    lambda now, delivery_id: Delivery.update(
        delivered_at=now, due_at=None, last_error=None, tries=Delivery.tries + 1, body=_BODY_TO_KEEP
    ).where(Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)),
    *(Delivery.delivered_at, Delivery.delivery_id),
)


def mark_failed(delivery_id: UUID, error: str, *, now: datetime, due_at: datetime | None) -> None:
    """Record a failed try. The delivery is retried at `due_at`, or given up if that is None."""
    with transaction():
        Delivery.update(
            tries=Delivery.tries + 1,
            last_error=error[:500],
            due_at=due_at,
            release_at=now + MIN_RESEND_INTERVAL,
            given_up_at=now if due_at is None else None,
        ).where(Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)).execute()


def postpone(delivery_id: UUID, due_at: datetime) -> None:
    """Reschedule a delivery without counting a try."""
    with transaction():
        Delivery.update(due_at=due_at).where(
            Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)
        ).execute()


def delete_old(before: datetime) -> None:
    """Delete finished events older than `before` that belong to no job.

    A job's events are erased with its document.
    """
    old = Delivery.job.is_null() & (Delivery.created_at < before) & Delivery.due_at.is_null()
    with reading():
        if not Delivery.select().where(old).exists():
            return
    with transaction():
        Delivery.delete().where(old).execute()
