"""The backlog: callback deliveries that failed and wait for their next try. It can be sent ahead of the backoff."""

from __future__ import annotations

from datetime import datetime
from typing import Final
from uuid import UUID

from peewee import Case, Value, chunked

from domain.reach import Reach
from models.admin.audit_log import ChangeKind, record_change
from models.db.database import reading, transaction
from models.outbox.deliveries import IS_FAILING, callback_deliveries, may_be_resent
from models.outbox.job_webhooks import TARGET, urls_of
from models.tables import Delivery

_IDS_PER_STATEMENT: Final = 500


def count_backlog(reach: Reach) -> int:
    """Count the failing deliveries in reach. One that was sent again counts until it is delivered or given up."""
    with reading():
        return int(callback_deliveries(reach).where(IS_FAILING).count())


def resend_backlog(reach: Reach, *, initiator: str, now: datetime) -> int:
    """Make the failing deliveries in reach due, except those resent within the last minute. Return how many."""
    in_reach = callback_deliveries(reach).select(Delivery.delivery_id).where(IS_FAILING)
    with transaction():
        updated: int = (
            Delivery.update(due_at=now, retried_at=now, release_at=None)
            .where(Delivery.delivery_id.in_(in_reach), IS_FAILING, may_be_resent(now))
            .execute()
        )
        if updated:
            record_change(ChangeKind.DELIVERY_RESENT, f"{updated} failing", initiator=initiator, now=now)
    return updated


def release_backlog(tenant: str, url: str, now: datetime, *, delivered_id: UUID | None = None) -> None:
    """Make a receiver's failing deliveries due, each no sooner than a minute after its last try.

    A delivery is released once for each failure, and its three days do not start again. So one that the receiver
    always refuses cannot flood it.

    Args:
        delivered_id: the delivery that showed that the receiver works, if it is not yet marked as delivered.
    """
    is_waiting = IS_FAILING & Delivery.release_at.is_null(False)
    may_be_receivers = (Delivery.target == url) | Delivery.target.startswith(TARGET)
    candidates = Delivery.select(Delivery.delivery_id, Delivery.target).where(
        is_waiting, Delivery.tenant == tenant, may_be_receivers
    )
    earliest = Case(None, [(Delivery.release_at > now, Delivery.release_at)], Value(now, Delivery.due_at.db_value))
    due_at = Case(None, [(Delivery.due_at > earliest, earliest)], Delivery.due_at)
    with transaction():
        for rows in chunked(list(candidates), _IDS_PER_STATEMENT):
            urls = urls_of([row.target for row in rows])
            ids = [row.delivery_id for row in rows if urls[row.target] == url and row.delivery_id != delivered_id]
            Delivery.update(due_at=due_at, release_at=None).where(Delivery.delivery_id.in_(ids), is_waiting).execute()
