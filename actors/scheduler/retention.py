"""What is kept no longer than `PARSEGATE_RETENTION_DAYS`: documents that have ended, uploaded files, old events."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from actors.context import Context, log
from domain.errors import StoreUnavailable
from models.outbox import deliveries, endpoints
from models.storage import erasures, files
from models.tables import UploadFile

BATCH: Final = 100
"""How many documents are removed at once, and how many uploaded files."""
SOON_S: Final = 60.0
"""Who is to be removed later than this waits for something, and holds up nobody."""


def remove_leftover_files(context: Context) -> None:
    """Remove from the store what was cut off a day ago or more; if that can't be now, it is the next time."""
    try:
        context.store.delete_stale_staged(context.clock())
    except StoreUnavailable as error:
        log.warning("could not remove leftover files", error=str(error))


def apply_retention(context: Context) -> bool:
    """Delete what is too old, a batch at a time; nothing if no age is set. Answers whether more is left.

    Raises:
        StoreUnavailable: the database can't be used now.
    """
    days, now = context.settings.retention_days, context.clock()
    if days is None:
        return False
    cutoff, why = now - timedelta(days=days), f"{days}-day retention period ended"
    # Each is asked about at the provider, where results wait to be asked for too.
    capacity, opened = BATCH - erasures.count_due(context.after(SOON_S), BATCH), 0
    expired = erasures.find_expired(cutoff, capacity) if capacity else ()
    for document_id in expired:
        if erasures.open_expired_erasure(document_id, cutoff, why=why, now=now):
            context.enqueue("erase_document", document_id=document_id)
            opened += 1
    removed = sum(_remove_upload(context, file, days) for file in files.find_expired(cutoff, BATCH))
    deliveries.delete_old(cutoff)
    endpoints.delete_old(min(cutoff, now - endpoints.MIN_RETENTION))
    return opened > 0 or not capacity or removed == BATCH


def _remove_upload(context: Context, file: UploadFile, days: int) -> bool:
    try:
        context.store.delete(file.path)
    except StoreUnavailable as error:
        log.warning("could not remove uploaded file", file_id=str(file.file_id), error=str(error))
        return False
    files.delete_file(file)
    log.info("expired upload removed", file_id=str(file.file_id), days=days)
    return True
