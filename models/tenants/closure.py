"""Keeps new work and tokens out of a tenant that is being deleted."""

from domain.errors import RequestConflict
from domain.ids import DEFAULT_TENANT
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.service_tables import TenantDeletion

_UNFINISHED: Prepared[TenantDeletion] = Prepared(
    lambda tenant: TenantDeletion.select(TenantDeletion.tenant).where(
        TenantDeletion.tenant == tenant, TenantDeletion.finished_at.is_null()
    ),
    TenantDeletion.tenant,
)


def is_being_deleted(tenant: str) -> bool:
    """True from the request to delete a tenant until its deletion has finished."""
    if tenant == DEFAULT_TENANT:
        return False
    with reading():
        return _UNFINISHED.first(tenant) is not None


def check_not_being_deleted(tenant: str) -> None:
    """Raise `RequestConflict` if the tenant is being deleted. The deletion removes what gets past this check."""
    if is_being_deleted(tenant):
        raise RequestConflict(
            f"Tenant {tenant!r} is being deleted. Use another name, or wait until the deletion has finished.",
            reason="tenant_being_deleted",
        )
