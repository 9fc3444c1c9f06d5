"""What is kept no longer than `PARSEGATE_RETENTION_DAYS`: documents that have ended, uploaded files, old events."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from actors.context import Services, log
from domain.errors import StoreUnavailable
from models.outbox import deliveries, endpoints
from models.storage import erasures, files
from models.tables import UploadFile

BATCH: Final = 100
"""How many documents are removed at once, and how many uploaded files."""
SOON_S: Final = 60.0
"""Who is to be removed later than this waits for something, and holds up nobody."""


def tidy_store(services: Services) -> None:
    """Remove from the store what was cut off a day ago or more; if that can't be now, it is the next time."""
    try:
        services.store.tidy(services.clock())
    except StoreUnavailable as error:
        log.warning("could not remove leftover files", error=str(error))


def apply_retention(services: Services) -> bool:
    """Delete what is too old, a batch at a time; nothing if no age is set. Answers whether more is left.

    Raises:
        StoreUnavailable: the database can't be used now.
    """
    days, now = services.settings.retention_days, services.clock()
    if days is None:
        return False
    until, why = now - timedelta(days=days), f"{days}-day retention period ended"
    # Each is asked about at the provider, where results wait to be asked for too.
    room, opened = BATCH - erasures.count_due(services.after(SOON_S), BATCH), 0
    aged = erasures.find_aged(until, room) if room else ()
    for document_id in aged:
        if erasures.open_aged_erasure(document_id, until, why=why, now=now):
            services.nudge("erase_document", document_id=document_id)
            opened += 1
    removed = sum(_remove(services, file, days) for file in files.find_aged(until, BATCH))
    deliveries.forget_old(until)
    endpoints.forget_old(min(until, now - endpoints.LEAST_KEPT))
    return opened > 0 or not room or removed == BATCH


def _remove(services: Services, file: UploadFile, days: int) -> bool:
    try:
        services.store.delete(file.path)
    except StoreUnavailable as error:
        log.warning("could not remove uploaded file", file_id=str(file.file_id), error=str(error))
        return False
    files.forget_file(file)
    log.info("expired upload removed", file_id=str(file.file_id), days=days)
    return True
