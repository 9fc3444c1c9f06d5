"""How many bytes each tenant keeps in the store, and the check against its quota.

Triggers append a `StorageChange` whenever a document, result or uploaded file is recorded or deleted (migration 0039).
The count is therefore current even while no quota is set.
"""

from hashlib import sha256
from typing import Any, Final
from uuid import UUID

from peewee import fn

from domain.config.storage_quotas import StorageQuotas, format_size
from domain.errors import StorageQuotaExceeded
from models.db.database import advisory_lock, reading, transaction
from models.service_tables import StorageChange
from models.tables import Document, Job, Result, UploadFile

_MERGE_LOCK: Final = 0x73746F72


def used_bytes(tenant: str) -> int:
    with reading():
        return int(
            StorageChange.select(fn.SUM(StorageChange.bytes)).where(StorageChange.tenant == tenant).scalar() or 0
        )


def used_bytes_by_tenant() -> dict[str, int]:
    query = StorageChange.select(StorageChange.tenant, fn.SUM(StorageChange.bytes).alias("bytes"))
    with reading():
        return {row.tenant: int(row.bytes) for row in query.group_by(StorageChange.tenant)}


def used_bytes_of_user(tenant: str, user_id: UUID) -> int:
    """One user's part of `used_bytes`. No total is kept, so this sums what the triggers count."""
    is_own = (Document.tenant == tenant) & (Document.user_id == user_id) & Document.deleted_at.is_null()
    originals = Document.select(fn.SUM(fn.coalesce(Document.raw_bytes, 0) + Document.pending_bytes)).where(is_own)
    partial_results = Job.select(fn.SUM(Job.partial_bytes)).join(Document).where(is_own)
    # As in the view `result_size`: a document's results share their paths, so only the largest one counts.
    largest = fn.MAX(fn.coalesce(Result.stored_bytes, Result.markdown_bytes * 3)).alias("bytes")
    by_document: Any = Result.select(largest).join(Job).join(Document).where(is_own).group_by(Job.document)
    results = by_document.select_from(fn.SUM(by_document.c.bytes))
    uploads = UploadFile.select(fn.SUM(UploadFile.bytes)).where(
        UploadFile.tenant == tenant, UploadFile.user_id == user_id
    )
    with reading():
        return sum(int(query.scalar() or 0) for query in (originals, partial_results, results, uploads))


def has_room(quotas: StorageQuotas, tenant: str, size: int) -> bool:
    """Whether a file would fit now. This only avoids wasted transfers; `enforce_quota` decides."""
    quota = quotas.of(tenant)
    return quota is None or used_bytes(tenant) + size <= quota


def check_not_full(quotas: StorageQuotas, tenant: str) -> None:
    """Raise `StorageQuotaExceeded` if the tenant has no room for any file. For sources, whose size is not known yet."""
    quota = quotas.of(tenant)
    if quota is not None and (used := used_bytes(tenant)) >= quota:
        raise _refusal(tenant, used, quota, "")


def enforce_quota(quotas: StorageQuotas, tenant: str, size: int) -> None:
    """Raise `StorageQuotaExceeded` unless a new file of `size` bytes fits.

    Call it in the transaction that records the file, after the row is written. The tenant's other uploads then wait
    here until that transaction ends, so two files cannot take the same space.
    """
    quota = quotas.of(tenant)
    if quota is None:
        return
    advisory_lock(int.from_bytes(sha256(f"storage {tenant}".encode()).digest()[:7]))
    if (used := used_bytes(tenant)) > quota:
        raise _refusal(tenant, used - size, quota, f", and this file needs {format_size(size)}")


def _refusal(tenant: str, used: int, quota: int, detail: str) -> StorageQuotaExceeded:
    return StorageQuotaExceeded(
        f"Storage quota exceeded: tenant {tenant!r} uses {format_size(used)} of {format_size(quota)}{detail}. "
        "Delete documents ('parsegate jobs delete', DELETE /v1/documents/{job_id}) or uploaded files "
        "(DELETE /api/v1/beta/files/{file_id}), or ask the operator to raise PARSEGATE_STORAGE_QUOTA."
    )


def merge_changes() -> None:
    """Replace each tenant's rows with their sum, so that reading its usage stays cheap."""
    query = StorageChange.select(StorageChange.tenant).group_by(StorageChange.tenant)
    with reading():
        tenants = [row.tenant for row in query.having(fn.COUNT(StorageChange.tenant) > 1)]
    for tenant in tenants:
        with transaction():
            advisory_lock(_MERGE_LOCK)  # Two schedulers could deadlock on the rows.
            deleted = StorageChange.delete().where(StorageChange.tenant == tenant).returning(StorageChange.bytes)
            if total := sum(size for (size,) in deleted.tuples().execute()):
                StorageChange.insert(tenant=tenant, bytes=total).execute()
