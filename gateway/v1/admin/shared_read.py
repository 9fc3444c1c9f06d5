"""Reads from the database for `/metrics`, which must answer in time even if the database does not."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final, Generic, TypeVar

from domain.errors import StoreUnavailable
from gateway.http.threads import run_in

MAX_WAIT_S: Final = 4.0
"""Well below Prometheus's default timeout of ten seconds, after which the gateway would count as down."""

T = TypeVar("T")


@dataclass(frozen=True)
class Reading(Generic[T]):
    """The outcome of the last read that ended.

    Attributes:
        value: None if the database was unavailable, or if no read has ended yet.
        is_current: False if a later read is overdue.
    """

    value: T | None
    is_current: bool


class SharedRead(Generic[T]):
    """Runs one read at a time, so that a silent database takes one thread however often it is scraped."""

    def __init__(self, pool: ThreadPoolExecutor, read: Callable[[], T]) -> None:
        self._pool = pool
        self._read = read
        self._value: T | None = None
        self._running: asyncio.Future[None] | None = None
        self._deadline_s = 0.0

    async def get(self) -> Reading[T]:
        """Start a read unless one is running, and wait until it ends or is `MAX_WAIT_S` old."""
        if self._running is None or self._running.done():
            self._running = asyncio.ensure_future(run_in(self._pool, self._refresh))
            self._deadline_s = time.monotonic() + MAX_WAIT_S
        done, _ = await asyncio.wait([self._running], timeout=max(0.0, self._deadline_s - time.monotonic()))
        if done:
            self._running.result()
        return Reading(self._value, is_current=bool(done))

    def _refresh(self) -> None:
        try:
            self._value = self._read()
        except StoreUnavailable:
            self._value = None
