"""Reads from the database for `/metrics`, which must answer in time even if the database does not."""

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from domain.errors import StoreUnavailable
from gateway.http.threads import run_in

MAX_WAIT_S: Final = 4.0
"""Well below Prometheus's default timeout of ten seconds, after which the gateway would count as down."""


@dataclass(frozen=True)
class Reading[T]:
    """The result of the last read that succeeded.

    Attributes:
        value: None if no read has succeeded yet.
        late_s: for how long later reads have failed or run without an answer; None if the value is current.
    """

    value: T | None
    late_s: float | None

    @property
    def is_current(self) -> bool:
        return self.late_s is None


class SharedRead[T]:
    """Runs one read at a time, so that a silent database takes one thread however often it is scraped."""

    def __init__(self, pool: ThreadPoolExecutor, read: Callable[[], T]) -> None:
        self._pool = pool
        self._read = read
        self._value: T | None = None
        self._running: asyncio.Future[None] | None = None
        self._deadline_s = 0.0
        self._asked_at_s: float | None = None
        """When the first read after the last successful one began."""

    async def get(self) -> Reading[T]:
        """Start a read unless one is running, and wait until it ends or is `MAX_WAIT_S` old."""
        now_s = time.monotonic()
        if self._asked_at_s is None:
            self._asked_at_s = now_s
        if self._running is None or self._running.done():
            self._running = asyncio.ensure_future(self._refresh())
            self._deadline_s = now_s + MAX_WAIT_S
        await asyncio.wait([self._running], timeout=max(0.0, self._deadline_s - now_s))
        if self._running.done():
            self._running.result()  # Raise an unexpected error.
        return Reading(self._value, self._late_s())

    async def _refresh(self) -> None:
        with suppress(StoreUnavailable):
            self._value = await run_in(self._pool, self._read)
            self._asked_at_s = None

    def _late_s(self) -> float | None:
        return None if self._asked_at_s is None else time.monotonic() - self._asked_at_s
