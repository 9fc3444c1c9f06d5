"""The backlog: callback deliveries that failed and wait for their next try. It can be sent ahead of the backoff."""

from collections.abc import Iterator
from datetime import datetime
from itertools import batched
from typing import Any, Final
from uuid import UUID

from peewee import Case, Value

from domain.reach import Reach
from models.admin.audit_log import ChangeKind, record_change
from models.db.database import reading, transaction
from models.outbox.deliveries import IS_FAILING, MIN_RESEND_INTERVAL, callback_deliveries, may_be_resent
from models.outbox.job_webhooks import TARGET, urls_of
from models.service_tables import Endpoint
from models.tables import Delivery

_IDS_PER_STATEMENT: Final = 500
_MISSED: Final = "The endpoint was disabled, and has been enabled again."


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
    earliest = Case(None, [(Delivery.release_at > now, Delivery.release_at)], Value(now, Delivery.due_at.db_value))
    due_at = Case(None, [(Delivery.due_at > earliest, earliest)], Delivery.due_at)
    with transaction():
        for found in _batches_to_receiver(tenant, url, is_waiting):
            ids = [delivery_id for delivery_id in found if delivery_id != delivered_id]
            Delivery.update(due_at=due_at, release_at=None).where(Delivery.delivery_id.in_(ids), is_waiting).execute()


def reopen_missed(endpoint: Endpoint, now: datetime) -> None:
    """Send again what was given up since an endpoint began to fail, for another three days.

    The deliveries join the backlog, so they are reported until they arrive. Those of deleted documents are left out.
    """
    is_missed = (Delivery.given_up_at >= endpoint.failing_since) & (Delivery.body != "")
    # Dated back, so that a redelivery by hand is not refused as a repeat.
    retried_at = now - 2 * MIN_RESEND_INTERVAL
    reopen = Delivery.update(
        due_at=now, retried_at=retried_at, release_at=None, given_up_at=None, tries=0, last_error=_MISSED
    )
    with transaction():
        for ids in _batches_to_receiver(endpoint.tenant, endpoint.url, is_missed):
            reopen.where(Delivery.delivery_id.in_(ids), is_missed).execute()


def _batches_to_receiver(tenant: str, url: str, condition: Any) -> Iterator[list[UUID]]:
    """Yield the ids of a receiver's deliveries that meet a condition, as callbacks or as LlamaCloud's webhooks."""
    may_be_receivers = (Delivery.target == url) | Delivery.target.startswith(TARGET)
    candidates = Delivery.select(Delivery.delivery_id, Delivery.target).where(
        condition, Delivery.tenant == tenant, may_be_receivers
    )
    for rows in batched(list(candidates), _IDS_PER_STATEMENT, strict=False):
        urls = urls_of([row.target for row in rows])
        yield [row.delivery_id for row in rows if urls[row.target] == url]
