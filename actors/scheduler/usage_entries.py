"""Keeps the stored usage entries up to date, so that reports stay fast."""

from threading import Event
from typing import Final

from actors.context import log
from domain.errors import StoreUnavailable
from models.money.stored_entries import BATCH, note_documents_without_entries, store_changed_entries

INTERVAL_S: Final = 5.0
BATCH_PAUSE_S: Final = 0.02
"""Lets SQLite's other writers in."""


def run_usage_updates(stop: Event) -> None:
    """Store changed entries until `stop` is set. A backlog takes a while, so this has a thread of its own."""
    has_checked_all = False
    while not stop.is_set():
        has_more = False
        try:
            if not has_checked_all:
                note_documents_without_entries()
                has_checked_all = True
            has_more = store_changed_entries() == BATCH
        except StoreUnavailable as error:
            log.warning("could not update the usage entries", error=str(error))
        stop.wait(BATCH_PAUSE_S if has_more else INTERVAL_S)
