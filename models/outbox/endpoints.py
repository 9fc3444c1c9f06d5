"""Failing callback endpoints. One that fails for days is disabled until it is enabled or a retry succeeds."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID, uuid5

from domain.errors import NotFound
from domain.reach import Reach
from models.admin.audit_log import ChangeKind, record_change
from models.db.database import reading, transaction
from models.outbox.backlog import release_backlog, reopen_missed
from models.outbox.receivers import shown_url
from models.service_tables import Endpoint

DISABLE_AFTER: Final = timedelta(days=3)
"""How long an endpoint must fail, without a success, before it is disabled."""
DISABLE_FAILURES: Final = 10
"""The minimum number of failures too: one failed event a week proves little."""
MIN_RETENTION: Final = timedelta(days=30)
"""Failure records are kept this long even if documents are deleted sooner."""
_NAMESPACE: Final = UUID("7b0a3c52-7c0f-4a69-9f3a-5b8a2e0d8f11")


def endpoint_id(tenant: str, url: str) -> UUID:
    """Return an endpoint's stable id."""
    return uuid5(_NAMESPACE, f"{tenant} {url}")


def find_failing(tenant: str, url: str) -> Endpoint | None:
    """Return the endpoint's failure record, if its last delivery failed."""
    with reading():
        found: Endpoint | None = Endpoint.get_or_none(Endpoint.endpoint_id == endpoint_id(tenant, url))
    return found


def record_recovery(endpoint: Endpoint, delivered_id: UUID, now: datetime) -> None:
    """Delete an endpoint's failure record after a successful delivery, and send what it has not received."""
    with transaction():
        if Endpoint.delete().where(Endpoint.endpoint_id == endpoint.endpoint_id).execute():
            _resume(endpoint, now, delivered_id=delivered_id)


def _resume(endpoint: Endpoint, now: datetime, *, delivered_id: UUID | None = None) -> None:
    release_backlog(endpoint.tenant, endpoint.url, now, delivered_id=delivered_id)
    # Otherwise an event that a working receiver always refuses would come back with each success.
    if endpoint.disabled_at is not None:
        reopen_missed(endpoint, now)


def record_failure(tenant: str, url: str, error: str, now: datetime) -> Endpoint | None:
    """Count a failed delivery, in a transaction. Return the endpoint if this failure disabled it."""
    message = error[:500]
    Endpoint.insert(
        endpoint_id=endpoint_id(tenant, url), tenant=tenant, url=url, failing_since=now, failures=1, last_error=message
    ).on_conflict(
        conflict_target=[Endpoint.endpoint_id],
        update={Endpoint.failures: Endpoint.failures + 1, Endpoint.last_error: message},
    ).execute()
    found: Endpoint = Endpoint.get_by_id(endpoint_id(tenant, url))
    should_disable = found.failures >= DISABLE_FAILURES and now - found.failing_since >= DISABLE_AFTER
    if found.disabled_at is not None or not should_disable:
        return None
    Endpoint.update(disabled_at=now).where(Endpoint.endpoint_id == found.endpoint_id).execute()
    return found


def list_endpoints(reach: Reach, limit: int) -> Sequence[Endpoint]:
    """Return the failing endpoints in reach, disabled ones first. They belong to a tenant, and to none of its users."""
    if reach.user_id is not None:
        return []
    query = Endpoint.select()
    if reach.tenant is not None:
        query = query.where(Endpoint.tenant == reach.tenant)
    with reading():
        return list(
            query.order_by(Endpoint.disabled_at.is_null(), Endpoint.failing_since, Endpoint.endpoint_id).limit(limit)
        )


def count_disabled(reach: Reach) -> int:
    """Count the disabled endpoints in reach. The dashboard, `doctor` and the metrics report this."""
    if reach.user_id is not None:
        return 0
    query = Endpoint.select().where(Endpoint.disabled_at.is_null(False))
    if reach.tenant is not None:
        query = query.where(Endpoint.tenant == reach.tenant)
    with reading():
        return int(query.count())


def enable(target_id: UUID, reach: Reach, *, initiator: str, now: datetime) -> Endpoint:
    """Enable an endpoint in reach, send what it has not received, and return its deleted failure record.

    Raises:
        NotFound: no failing endpoint has this id.
    """
    with transaction():
        found: Endpoint | None = Endpoint.get_or_none(Endpoint.endpoint_id == target_id)
        if found is None or not reach.covers(found.tenant, None):
            raise NotFound(f"No failing or disabled endpoint has the id {target_id}.")
        Endpoint.delete().where(Endpoint.endpoint_id == target_id).execute()
        _resume(found, now)
        record_change(ChangeKind.ENDPOINT_ENABLED, shown_url(found.tenant, found.url), initiator=initiator, now=now)
        return found


def delete_old(before: datetime) -> None:
    """Delete failure records older than `before`.

    Their URLs may identify a document. An endpoint that still fails starts a new record.
    """
    with transaction():
        old = Endpoint.failing_since < before, Endpoint.disabled_at.is_null() | (Endpoint.disabled_at < before)
        Endpoint.delete().where(*old).execute()
