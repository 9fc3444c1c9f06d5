"""Events that must reach somebody: rows that are due until they are delivered."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final
from uuid import UUID, uuid4

from domain.errors import NotFound
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared, create_once
from models.db.database import reading, transaction
from models.tables import Delivery

GIVE_UP_AFTER: Final = timedelta(days=3)
"""How long a receiver is tried. Whatever was signed for it with an older key has arrived, or never will, after that."""
EVENTS: Final = "events"
"""The target that stands for the events exchange."""


def is_given_up(delivery: Delivery, now: datetime, *, refused: bool = False) -> bool:
    """True if a receiver has failed for so long that nothing more is tried; our own exchange is only ever away.

    Args:
        refused: the exchange is there, and one of its listeners does not take it.
    """
    is_overdue = now - (delivery.retried_at or delivery.created_at) > GIVE_UP_AFTER
    return is_overdue and (refused or delivery.target != EVENTS)


@dataclass(frozen=True)
class EventSubject:
    """What an event is about: a tenant's job or batch, or, with nothing said, the service.

    Of an event that is about no job whoever makes it sees to it that it is made once.
    """

    tenant: str | None = None
    job_id: UUID | None = None
    batch_id: UUID | None = None


def targets_of(callback_url: str | None, *, exchange: bool) -> Sequence[str]:
    """Who hears of a job or a batch.

    Args:
        exchange: whether there is an events exchange.
    """
    return [*([EVENTS] if exchange else []), *([] if callback_url is None else [callback_url])]


def add_deliveries(
    subject: EventSubject, event_type: str, bodies: dict[str, str], now: datetime, *, due_at: datetime | None = None
) -> Sequence[UUID]:
    """Make an event due for each target, once. Call it in the transaction that makes the event true.

    Args:
        bodies: target to CloudEvents JSON.
        due_at: when the clock sees to it; later than `now` where whoever makes it also nudges, so that it is sent once.

    Returns:
        The ids of the deliveries that were made; none if the event was known already.
    """
    created_ids = []
    with transaction():
        for target, body in bodies.items():
            delivery_id = uuid4()
            added = create_once(
                Delivery,
                delivery_id=delivery_id,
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
                created_ids.append(delivery_id)
    return created_ids


def find_open(delivery_id: UUID) -> Delivery | None:
    """The delivery, unless it was delivered or given up."""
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


@dataclass(frozen=True)
class DeliveryFilter:
    """Which deliveries to receivers; None is any. Those to the events exchange are nobody's."""

    tenant: str | None = None
    state: DeliveryState | None = None
    job_id: UUID | None = None


_TIMESTAMP_BY_STATE: Final[Mapping[DeliveryState, Any]] = {
    DeliveryState.OPEN: Delivery.due_at,
    DeliveryState.DELIVERED: Delivery.delivered_at,
    DeliveryState.GIVEN_UP: Delivery.given_up_at,
}


def list_deliveries(filters: DeliveryFilter, limit: int) -> Sequence[Delivery]:
    """Deliveries to receivers, newest first."""
    query = Delivery.select().where(Delivery.target != EVENTS)
    if filters.state is not None:
        query = query.where(_TIMESTAMP_BY_STATE[filters.state].is_null(False))
    if filters.job_id is not None:
        query = query.where(Delivery.job == filters.job_id)
    if filters.tenant is not None:
        query = query.where(Delivery.tenant == filters.tenant)
    with reading():
        return list(query.order_by(Delivery.created_at.desc(), Delivery.delivery_id).limit(limit))


def events_of_job(job_id: UUID) -> Sequence[Delivery]:
    """Every event about a job, for every receiver, oldest first."""
    with reading():
        return list(Delivery.select().where(Delivery.job == job_id).order_by(Delivery.created_at, Delivery.delivery_id))


def get_delivery(delivery_id: UUID, tenant: str | None) -> Delivery:
    """A delivery to a receiver.

    Args:
        tenant: whose it must be; None is anybody's.

    Raises:
        NotFound: there is none.
    """
    with reading():
        found: Delivery | None = Delivery.get_or_none(Delivery.delivery_id == delivery_id, Delivery.target != EVENTS)
        if found is None or tenant not in (None, found.tenant):
            raise NotFound(f"Delivery {delivery_id} not found.")
        return found


def resend(delivery_id: UUID, *, who: str, now: datetime, due_at: datetime) -> bool:
    """Make a delivery due once more that was delivered or given up: the same event, with the same id.

    Args:
        due_at: when the clock sends it, unless whoever asks has done so: later than now, or both send it.

    Returns:
        False if its body is not kept any more, it is on its way, or was sent again less than a minute ago: nobody is to
        use us to flood a receiver.
    """
    with transaction():
        updated = (
            Delivery.update(
                due_at=due_at, delivered_at=None, given_up_at=None, last_error=None, tries=0, retried_at=now
            )
            .where(
                Delivery.delivery_id == delivery_id,
                Delivery.body != "",
                Delivery.due_at.is_null(),
                Delivery.retried_at.is_null() | (Delivery.retried_at < now - MIN_RESEND_INTERVAL),
            )
            .execute()
        )
        if updated:
            record_change(ChangeKind.DELIVERY_RESENT, str(delivery_id), who=who, now=now)
    return bool(updated)


def mark_delivered(delivery_id: UUID, now: datetime) -> None:
    """It arrived."""
    # Nothing else knows of it, and PostgreSQL may have been restarted meanwhile: this connects anew.
    with transaction():
        _MARK_DELIVERED.run(now, delivery_id)


_MARK_DELIVERED: Final[Prepared[Any]] = Prepared(
    lambda now, delivery_id: Delivery.update(
        delivered_at=now, due_at=None, last_error=None, tries=Delivery.tries + 1
    ).where(Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)),
    *(Delivery.delivered_at, Delivery.delivery_id),
)


def mark_failed(delivery_id: UUID, error: str, *, now: datetime, due_at: datetime | None) -> None:
    """It did not arrive; it is due again at `due_at`, or given up if that is None."""
    with transaction():
        Delivery.update(
            tries=Delivery.tries + 1,
            last_error=error[:500],
            due_at=due_at,
            given_up_at=now if due_at is None else None,
        ).where(Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)).execute()


def postpone(delivery_id: UUID, due_at: datetime) -> None:
    """It was not tried; it is due again at `due_at`."""
    with transaction():
        Delivery.update(due_at=due_at).where(
            Delivery.delivery_id == delivery_id, Delivery.due_at.is_null(False)
        ).execute()


def delete_old(before: datetime) -> int:
    """Remove events about no single document that were sent, or given up, before a moment; answers how many.

    A document's go with it (`models.storage.erasures`).
    """
    old = Delivery.job.is_null() & (Delivery.created_at < before) & Delivery.due_at.is_null()
    with reading():
        if not Delivery.select().where(old).exists():
            return 0
    with transaction():
        deleted: int = Delivery.delete().where(old).execute()
    return deleted
