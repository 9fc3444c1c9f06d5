"""Deletes finished documents, uploads and events older than `PARSEGATE_RETENTION_DAYS`, and leftover files."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from threading import Event
from typing import Final
from uuid import UUID

from actors.context import Context, log
from domain.clock import boot_seconds
from domain.errors import StoreUnavailable
from models.outbox import deliveries, endpoints
from models.storage import erasures, files
from models.storage.placement import remove_abandoned
from models.tables import UploadFile

BATCH: Final = 100
"""Documents, and uploaded files, removed per pass."""
SOON_S: Final = 60.0
"""Erasures due later than this are waiting for something else and do not count against the batch."""
INTERVAL_S: Final = 60.0
BATCH_PAUSE_S: Final = 0.5


def run_cleanup(context: Context, stop: Event) -> None:
    """Clean up until `stop` is set. This waits for the file store, so it must not share the scheduler's thread."""
    leftovers_at = boot_seconds()
    while not stop.is_set():
        try:
            has_more = apply_retention(context)
            files.purge_deleted(context.clock())
        except StoreUnavailable as error:
            log.warning("could not delete expired data", error=str(error))
            has_more = False
        if boot_seconds() >= leftovers_at:
            leftovers_at = boot_seconds() + INTERVAL_S
            remove_leftover_files(context)
        stop.wait(BATCH_PAUSE_S if has_more else INTERVAL_S)
    # Otherwise the names of uploads that were deleted since the last pass would stay until the next start.
    with suppress(StoreUnavailable):
        files.purge_deleted(context.clock())


def remove_leftover_files(context: Context) -> None:
    """Remove the files that interrupted writes left behind. A failure is logged, and the next pass retries."""
    try:
        context.store.delete_stale_staged(context.clock())
        remove_abandoned(context.store)
    except StoreUnavailable as error:
        log.warning("could not remove leftover files", error=str(error))


def apply_retention(context: Context) -> bool:
    """Delete one batch of the data that is past its own expiry or the retention period. Return True if more is left."""
    days = context.settings.retention_days
    now = context.clock()
    has_more_uploads = _remove_uploads(context, files.find_past_expiry(now, BATCH))
    if days is None:
        return has_more_uploads
    cutoff = now - timedelta(days=days)
    why = f"{days}-day retention period ended"
    # Uploads go first: one has the name of the document that was made from it, and must not outlast its erasure.
    has_more_uploads |= _remove_uploads(context, files.find_expired(cutoff, BATCH))
    # Each erasure calls the provider, and competes with result downloads for its rate limit.
    capacity = BATCH - erasures.count_due(context.after(SOON_S), BATCH)
    opened = 0
    expired = _find_deletable(context, cutoff, capacity) if capacity else ()
    for document_id in expired:
        if erasures.open_expired_erasure(document_id, cutoff, why=why, now=now):
            context.enqueue("erase_document", document_id=document_id)
            opened += 1
    deliveries.delete_old(cutoff)
    endpoints.delete_old(min(cutoff, now - endpoints.MIN_RETENTION))
    return opened > 0 or not capacity or has_more_uploads


def _find_deletable(context: Context, cutoff: datetime, limit: int) -> Sequence[UUID]:
    """Return the oldest expired documents that are not spared."""
    spared = context.spared_documents
    expired = erasures.find_expired(cutoff, limit + len(spared))
    deletable = [document_id for document_id in expired if document_id not in spared]
    return deletable[:limit]


def _remove_uploads(context: Context, batch: Sequence[UploadFile]) -> bool:
    """Remove uploaded files. Return True if that was a full batch, so that more may be left."""
    removed = 0
    for file in batch:
        if _remove_upload(context, file):
            removed += 1
        elif context.store.remote:
            break  # In an outage, every further file would take as long.
    return removed == BATCH


def _remove_upload(context: Context, file: UploadFile) -> bool:
    try:
        context.store.delete(file.path)
    except StoreUnavailable as error:
        log.warning("could not remove uploaded file", file_id=str(file.file_id), error=str(error))
        return False
    files.delete_file(file, has_expired=True)
    log.info("expired upload removed", file_id=str(file.file_id), days=context.settings.retention_days)
    return True
