"""Repeats a request to an object store, so that a brief failure does not end a long import."""

import sys
from collections.abc import Callable
from random import Random
from threading import Event
from typing import Final

from domain.backoff import backoff_s
from domain.errors import StoreUnavailable
from models.storage.store import Store

MAX_RETRIES: Final = 6
FIRST_PAUSE_S: Final = 1.0
MAX_PAUSE_S: Final = 15.0
"""The pauses add up to about half a minute. An operator is waiting, and can repeat the import after a longer outage."""


def with_retries[T](store: Store, request: Callable[[], T], cancelled: Event | None = None) -> T:
    """Return the result of a repeatable request to the store. Each retry is announced on standard error.

    Raises:
        StoreUnavailable: waiting cannot help, the retries are used up, or `cancelled` was set.
    """
    cancelled = cancelled or Event()
    for tries in range(MAX_RETRIES):
        try:
            return request()
        except StoreUnavailable as error:
            is_denied = isinstance(error.__cause__, PermissionError)
            if store.remote is None or is_denied:
                raise
            sys.stderr.write(f"waiting for the new store: {error}\n")
            pause_s = backoff_s(tries, first_s=FIRST_PAUSE_S, max_s=MAX_PAUSE_S, random=Random())  # noqa: S311 - jitter
            cancelled.wait(pause_s)
            if cancelled.is_set():
                raise
    return request()
