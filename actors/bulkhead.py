"""Bulkheads that keep slow external servers from occupying every worker thread."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable
from typing import Final
from uuid import UUID

DEFAULT_THREADS: Final = 8
RETRY_S: Final = 30.0
"""Seconds until a rejected caller retries, unless a release wakes it first."""
RETRY_S_PER_WAITER: Final = 0.2
"""Each retry is a message, and a hundred thousand callers may be waiting."""
MAX_WAITING: Final = 10_000
MIN_SIZE_TO_RESERVE: Final = 3
"""From this size on, one permit is kept for other tenants: a slow server may take ten minutes per document."""


class Bulkhead:
    """Limits concurrent calls of one kind in this process, and keeps one tenant from taking every permit."""

    def __init__(self, limit: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._limit, self._active, self._monotonic = limit, Counter[str](), monotonic
        self._waiting: dict[UUID, tuple[str, float]] = {}
        """Each waiter's tenant and retry time. After that time it is forgotten, since another process may run it."""
        self._lock = threading.Lock()

    def try_acquire(self, waiter: UUID, tenant: str) -> bool:
        """Take a permit, to be returned with `release`. If none is free, remember `waiter` and return False."""
        with self._lock:
            if self._has_room(tenant):
                self._active[tenant] += 1
                self._waiting.pop(waiter, None)
                return True
            if waiter in self._waiting or len(self._waiting) < MAX_WAITING:
                self._waiting[waiter] = tenant, self._monotonic() + self._wait_s()
            return False

    def release(self, tenant: str) -> UUID | None:
        """Return a permit, and pop the next waiter to wake: one of the tenant with the fewest active calls."""
        with self._lock:
            self._active[tenant] -= 1
            self._active = +self._active  # drop zero counts
            now = self._monotonic()
            self._waiting = {waiter: entry for waiter, entry in self._waiting.items() if entry[1] >= now}
            next_waiter = min(self._waiting, key=lambda waiter: self._active[self._waiting[waiter][0]], default=None)
            if next_waiter is not None:
                del self._waiting[next_waiter]
            return next_waiter

    def retry_after_s(self) -> float:
        """Return the seconds that a rejected caller should wait before retrying."""
        with self._lock:
            return self._wait_s()

    def resize(self, limit: int) -> None:
        """Change the limit."""
        with self._lock:
            self._limit = limit

    def _wait_s(self) -> float:
        return max(RETRY_S, RETRY_S_PER_WAITER * len(self._waiting))

    def _has_room(self, tenant: str) -> bool:
        tenant_limit = self._limit - 1 if self._limit >= MIN_SIZE_TO_RESERVE else self._limit
        return self._active.total() < self._limit and self._active[tenant] < tenant_limit


class Bulkheads:
    """The bulkheads for source downloads (half of the threads) and callbacks (a quarter plus one).

    With three or more threads, at least one stays free for other work.
    """

    def __init__(self) -> None:
        self.sources, self.callbacks = Bulkhead(1), Bulkhead(1)
        self.resize(DEFAULT_THREADS)

    def resize(self, threads: int) -> None:
        """Size both bulkheads for a worker with this many threads."""
        self.sources.resize(max(1, threads // 2))
        self.callbacks.resize(max(1, min(threads // 4 + 1, threads - threads // 2 - 1)))
