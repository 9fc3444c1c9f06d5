"""Bulkheads: per-process concurrency limits that keep slow work of one kind or tenant from taking every thread."""

import itertools
import math
import threading
import time
from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple
from uuid import UUID

DEFAULT_THREADS: Final = 8
RETRY_S: Final = 30.0
"""Seconds until a rejected caller retries, unless a release wakes it first."""
RETRY_S_PER_WAITER: Final = 0.2
"""Each retry is a message, and a hundred thousand callers may be waiting."""
KEEP_S: Final = 2.0
"""How long a permit is kept for a woken waiter. Its message queues behind others, or goes to another process."""
MAX_WAITING: Final = 10_000
MIN_SIZE_TO_RESERVE: Final = 3
"""From this size on, one permit is kept for other tenants: a slow server may take ten minutes per document."""


class _Waiter(NamedTuple):
    tenant: str
    priority: int
    forget_at: float
    """Its retry time. After that it is forgotten, since another process may run it."""


class Bulkhead:
    """Limits concurrent work that may take minutes, in total and per tenant. It never blocks a thread.

    Args:
        reserves: keep one permit for other tenants. Without that, a tenant waits for the next release, whose permit is
            then kept for it. Only a caller that ranks as well can take that permit meanwhile.
    """

    def __init__(
        self, limit: float = math.inf, monotonic: Callable[[], float] = time.monotonic, *, reserves: bool = True
    ) -> None:
        self.limit = limit
        self._monotonic = monotonic
        self._reserves = reserves
        self._active = Counter[str]()
        self._waiting: dict[UUID, _Waiter] = {}
        self._kept_until: dict[tuple[str, int], float] = {}  # by the woken waiter's tenant and priority
        self._grants = itertools.count(1)
        self._last_grant: dict[str, int] = {}
        self._lock = threading.Lock()

    def try_acquire(self, waiter: UUID, tenant: str, *, priority: int = 0) -> bool:
        """Take a permit, to be returned with `release`. If none is free, remember `waiter` and return False."""
        with self._lock:
            if self._has_room(tenant, priority):
                self._kept_until.pop((tenant, priority), None)
                self._active[tenant] += 1
                self._last_grant[tenant] = next(self._grants)
                self._waiting.pop(waiter, None)
                return True
            if waiter in self._waiting or len(self._waiting) < MAX_WAITING:
                self._waiting[waiter] = _Waiter(tenant, priority, self._monotonic() + self.retry_after_s())
            return False

    def release(self, tenant: str) -> UUID | None:
        """Return a permit, and pop the next waiter to wake."""
        with self._lock:
            self._active -= Counter([tenant])
            now = self._monotonic()
            self._waiting = {waiter: entry for waiter, entry in self._waiting.items() if entry.forget_at >= now}
            self._kept_until = {woken: until for woken, until in self._kept_until.items() if until > now}
            if not self._waiting:
                return None
            next_waiter, entry = min(self._waiting.items(), key=lambda one: self._rank(one[1].tenant, one[1].priority))
            del self._waiting[next_waiter]
            self._kept_until[entry.tenant, entry.priority] = now + KEEP_S
            return next_waiter

    def retry_after_s(self) -> float:
        """Return the seconds that a rejected caller should wait before retrying."""
        if not self._active:
            return KEEP_S  # The permits are only kept, so no release may come to wake it.
        return max(RETRY_S, RETRY_S_PER_WAITER * len(self._waiting))

    def _rank(self, tenant: str, priority: int) -> tuple[int, int, int]:
        """The highest priority is first, then the tenant with the fewest permits, then the one served longest ago."""
        return -priority, self._active[tenant], self._last_grant.get(tenant, 0)

    def _has_room(self, tenant: str, priority: int) -> bool:
        if self._reserves and self.limit >= MIN_SIZE_TO_RESERVE:
            return self._active.total() < self.limit and self._active[tenant] < self.limit - 1
        now, rank = self._monotonic(), self._rank(tenant, priority)
        is_outranked = any(until > now and self._rank(*woken) < rank for woken, until in self._kept_until.items())
        # At most one permit is kept, or waiters that went to other processes would leave all of them idle.
        return self._active.total() < (self.limit - 1 if is_outranked else self.limit)


class Bulkheads:
    """The bulkheads for source downloads (half of the threads), callbacks (a quarter plus one) and uploads.

    With three or more threads, downloads and callbacks together leave one free. Uploads leave one too, which takes new
    documents out of the broker: there they wait in the order in which they came, and tenants cannot take turns.
    """

    def __init__(self) -> None:
        self.sources = Bulkhead()
        self.callbacks = Bulkhead()
        self.uploads = Bulkhead(reserves=False)
        self.resize(DEFAULT_THREADS)

    def resize(self, threads: int) -> None:
        """Size the bulkheads for a worker with this many threads."""
        self.sources.limit = max(1, threads // 2)
        self.callbacks.limit = max(1, min(threads // 4 + 1, threads - threads // 2 - 1))
        self.uploads.limit = max(1, threads - 1)
