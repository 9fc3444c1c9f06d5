"""Servers that strangers name may be slow: they never get all threads of a process, and others go on meanwhile."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable
from typing import Final
from uuid import UUID

DEFAULT_THREADS: Final = 8
RETRY_S: Final = 30.0
"""Seconds after which who found no place looks again, if the end of another one's call has not called it before."""
RETRY_S_PER_WAITER: Final = 0.2
"""So much longer for each that waits: looking again is a message, and a hundred thousand may come at once."""
MAX_WAITING: Final = 10_000
MIN_SIZE_TO_RESERVE: Final = 3
"""Of so many places one is kept for other tenants: a server may take ten minutes for each document."""


class Bulkhead:
    """How many calls of a kind may run at once in this process; of three or more, one is never for the same tenant.

    Args:
        most: at least 1.
        monotonic: seconds on a clock that never goes back.
    """

    def __init__(self, limit: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._limit, self._active, self._monotonic = limit, Counter[str](), monotonic
        self._waiting: dict[UUID, tuple[str, float]] = {}
        """Whose it is, and when it looks again by itself, perhaps in another process: then it is forgotten here."""
        self._lock = threading.Lock()

    def try_acquire(self, waiter: UUID, tenant: str) -> bool:
        """True if a call may begin; end it with `leave`. Otherwise `who` is remembered."""
        with self._lock:
            if self._has_room(tenant):
                self._active[tenant] += 1
                self._waiting.pop(waiter, None)
                return True
            if waiter in self._waiting or len(self._waiting) < MAX_WAITING:
                self._waiting[waiter] = tenant, self._monotonic() + self._wait_s()
            return False

    def release(self, tenant: str) -> UUID | None:
        """Who may come now, of those that found no place: of the tenant with the fewest calls; each is named once."""
        with self._lock:
            self._active[tenant] -= 1
            self._active = +self._active  # who has no call any more is forgotten
            now = self._monotonic()
            self._waiting = {waiter: entry for waiter, entry in self._waiting.items() if entry[1] >= now}
            next_waiter = min(self._waiting, key=lambda waiter: self._active[self._waiting[waiter][0]], default=None)
            if next_waiter is not None:
                del self._waiting[next_waiter]
            return next_waiter

    def retry_after_s(self) -> float:
        """How long who found no place waits, if nobody calls it before."""
        with self._lock:
            return self._wait_s()

    def resize(self, limit: int) -> None:
        """Allow more or fewer."""
        with self._lock:
            self._limit = limit

    def _wait_s(self) -> float:
        return max(RETRY_S, RETRY_S_PER_WAITER * len(self._waiting))

    def _has_room(self, tenant: str) -> bool:
        tenant_limit = self._limit - 1 if self._limit >= MIN_SIZE_TO_RESERVE else self._limit
        return self._active.total() < self._limit and self._active[tenant] < tenant_limit


class Bulkheads:
    """The places for documents' sources, half of the threads, and for callbacks, one more than a quarter.

    A thread is left for everything else where there are three at least.
    """

    def __init__(self) -> None:
        self.sources, self.callbacks = Bulkhead(1), Bulkhead(1)
        self.resize(DEFAULT_THREADS)

    def resize(self, threads: int) -> None:
        """Take the places from so many threads."""
        self.sources.resize(max(1, threads // 2))
        self.callbacks.resize(max(1, min(threads // 4 + 1, threads - threads // 2 - 1)))
