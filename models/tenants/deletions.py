"""The record of a tenant's deletion. Every step can be repeated, so after a crash the recorded one starts again."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final

from domain.errors import NotFound, RequestRejected
from domain.ids import DEFAULT_TENANT
from models.admin.audit_log import ChangeKind, record_change
from models.admin.tokens import revoke_token
from models.admin.unknown_names import describe_unknown_tenant
from models.db.database import advisory_lock, reading, transaction
from models.service_tables import TenantDeletion, Token
from models.tenants.closure import is_being_deleted
from models.tenants.contents import active_tokens, has_existed
from models.tenants.documents import retry_erasures

LEASE: Final = timedelta(seconds=15)
"""A scheduler renews its claim after each batch. If two run a step at once, they only repeat work."""
_LOCK: Final = 0x74656E61


class Step(StrEnum):
    """The steps of a tenant's deletion, in order."""

    DOCUMENTS = "documents"
    """Cancel its jobs, and delete its files and documents."""
    RECORDS = "records"
    """Delete its budgets and deliveries, and blank its ids and tags."""
    PROVIDER = "provider"
    """Erase each document at the provider."""
    LEFTOVERS = "leftovers"
    """Repeat `RECORDS`, because settling the last attempts has written events and ledger entries."""
    DATABASE = "database"
    """Rewrite SQLite's file."""
    FINISHED = "finished"


def check_deletable(tenant: str) -> None:
    """Raise `RequestRejected` for the default tenant, and `NotFound` for a name that was never used."""
    if tenant == DEFAULT_TENANT:
        raise RequestRejected(
            "The tenant 'default' cannot be deleted, because it has all work that names no tenant. "
            "Delete its documents with 'parsegate jobs delete'."
        )
    check_exists(tenant)


def check_exists(tenant: str) -> None:
    """Raise `NotFound` for a name that was never used."""
    if tenant != DEFAULT_TENANT and find_deletion(tenant) is None and not has_existed(tenant):
        raise NotFound(describe_unknown_tenant(tenant))


def open_deletion(tenant: str, *, initiator: str, now: datetime) -> None:
    """Revoke a tenant's tokens and schedule its deletion. An unfinished deletion goes on at once.

    Raises like `check_deletable`.
    """
    with transaction():
        advisory_lock(_LOCK)
        check_deletable(tenant)
        if is_being_deleted(tenant):
            update_deletion(tenant, due_at=now, waits_for=None)
        else:
            TenantDeletion.delete().where(TenantDeletion.tenant == tenant).execute()
            TenantDeletion.create(tenant=tenant, asked_at=now, asked_by=initiator, step=Step.DOCUMENTS, due_at=now)
            record_change(ChangeKind.TENANT_DELETED, tenant, initiator=initiator, now=now)
        revoke_tokens(tenant, initiator=initiator, now=now)
        retry_erasures(tenant, now)


def revoke_tokens(tenant: str, *, initiator: str, now: datetime) -> None:
    """Revoke a tenant's tokens, except those of admins."""
    with transaction():
        for name in list(active_tokens(tenant).select(Token.name).scalars()):
            revoke_token(name, now, initiator=initiator)


def find_deletion(tenant: str) -> TenantDeletion | None:
    """Return the tenant's latest deletion."""
    with reading():
        found: TenantDeletion | None = TenantDeletion.get_or_none(TenantDeletion.tenant == tenant)
    return found


def find_due(now: datetime) -> Sequence[str]:
    """Return the tenants whose deletion should go on, oldest first."""
    query = TenantDeletion.select(TenantDeletion.tenant).where(_is_due(now)).order_by(TenantDeletion.asked_at)
    with reading():
        return list(query.scalars())


def claim(tenant: str, now: datetime) -> TenantDeletion | None:
    """Take a due deletion for `LEASE`. Return None if another scheduler was first."""
    query = TenantDeletion.update(due_at=now + LEASE).where(TenantDeletion.tenant == tenant, _is_due(now))
    with transaction():
        return find_deletion(tenant) if query.execute() else None


def _is_due(now: datetime) -> Any:
    # A time far ahead means that the clock was set back.
    return (TenantDeletion.due_at <= now) | (TenantDeletion.due_at > now + 2 * LEASE)


def update_deletion(tenant: str, **columns: Any) -> bool:
    """Change an unfinished deletion. Return False if there is none."""
    query = TenantDeletion.update(**columns).where(
        TenantDeletion.tenant == tenant, TenantDeletion.finished_at.is_null()
    )
    with transaction():
        return bool(query.execute())
