"""Bulkheads: per-process concurrency limits that keep slow work of one kind or tenant from taking every thread."""

from __future__ import annotations

import math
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
    """Limits concurrent work that may take minutes, in total and per tenant. It never blocks a thread."""

    def __init__(self, limit: float = math.inf, monotonic: Callable[[], float] = time.monotonic) -> None:
        self.limit, self._monotonic = limit, monotonic
        self._active = Counter[str]()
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
                self._waiting[waiter] = tenant, self._monotonic() + self.retry_after_s()
            return False

    def release(self, tenant: str) -> UUID | None:
        """Return a permit, and pop the next waiter to wake: one of the tenant with the fewest permits."""
        with self._lock:
            self._active -= Counter([tenant])
            now = self._monotonic()
            self._waiting = {waiter: entry for waiter, entry in self._waiting.items() if entry[1] >= now}
            next_waiter = min(self._waiting, key=lambda waiter: self._active[self._waiting[waiter][0]], default=None)
            if next_waiter is not None:
                del self._waiting[next_waiter]
            return next_waiter

    def retry_after_s(self) -> float:
        """Return the seconds that a rejected caller should wait before retrying."""
        return max(RETRY_S, RETRY_S_PER_WAITER * len(self._waiting))

    def _has_room(self, tenant: str) -> bool:
        tenant_limit = self.limit - 1 if self.limit >= MIN_SIZE_TO_RESERVE else self.limit
        return self._active.total() < self.limit and self._active[tenant] < tenant_limit


class Bulkheads:
    """The bulkheads for source downloads (half of the threads) and callbacks (a quarter plus one).

    With three or more threads, at least one stays free for other work.
    """

    def __init__(self) -> None:
        self.sources, self.callbacks = Bulkhead(), Bulkhead()
        self.resize(DEFAULT_THREADS)

    def resize(self, threads: int) -> None:
        """Size both bulkheads for a worker with this many threads."""
        self.sources.limit = max(1, threads // 2)
        self.callbacks.limit = max(1, min(threads // 4 + 1, threads - threads // 2 - 1))
