"""Shares a worker's parser processes among tenants, and keeps its threads from queueing behind slow documents."""

import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from domain.errors import RestartNeeded, Waiting

SHARED_PERMITS: Final = 2
"""Any tenant may use these. The others are only for tenants that have none."""
MAX_PERMITS: Final = 4
MAX_WAIT_S: Final = 1.0
QUICK_S: Final = 0.25
"""While a tenant's documents start at least this often, its threads wait for their turn."""
FIRST_RETRY_S: Final = 0.5
RETRY_SPACING_S: Final = 0.05
"""A tenant's postponed jobs return one by one: often enough to keep the parsers busy, and too rarely to cost much."""
MAX_RETRY_S: Final = 600.0
DEFAULT_RETRY_S: Final = 2.0
RESTART_RETRY_S: Final = 10.0
"""Each try may start a parser, and a restart may be hours away."""
BACKGROUND: Final = "\0background"
"""Stands in for the tenant of the jobs that no caller waits for. A tenant's name has no NUL."""


class ParsersBusy(Waiting):
    """No permit is free. The job should return after `retry_after_s`."""

    def __init__(self, retry_after_s: float) -> None:
        super().__init__("Waiting for the local parser to finish other documents.")
        self.retry_after_s = retry_after_s


def retry_delay_s(error: Waiting) -> float:
    """Return how long to postpone a job that could not use a parser."""
    if isinstance(error, RestartNeeded):
        return RESTART_RETRY_S
    return error.retry_after_s if isinstance(error, ParsersBusy) else DEFAULT_RETRY_S


class ParserBulkhead:
    """Limits how many documents are read at once. A tenant's first one starts beside another tenant's slow ones."""

    def __init__(self) -> None:
        self._limit = MAX_PERMITS
        self._shared = SHARED_PERMITS
        self._active = Counter[str]()
        self._waiting = Counter[str]()
        self._started_at: dict[str, float] = {}
        self._last_retry_at: dict[str, float] = {}
        self._changed = threading.Condition()

    def resize(self, threads: int) -> None:
        """Leave one tenant a quarter of a worker's threads, and all tenants half of them."""
        self._shared = min(max(threads // 4, 1), SHARED_PERMITS)
        self._limit = min(max(threads // 2, 2), MAX_PERMITS)

    @contextmanager
    def permit(self, tenant: str) -> Iterator[None]:
        """Hold a permit.

        Raises:
            ParsersBusy: none is free, or is likely to be free at once.
        """
        with self._changed:
            self._wait_for_room(tenant)
            self._active[tenant] += 1
            self._started_at[tenant] = time.monotonic()
        try:
            yield
        finally:
            with self._changed:
                self._active -= Counter([tenant])
                if tenant not in self._active:
                    del self._started_at[tenant]
                self._changed.notify_all()

    def _wait_for_room(self, tenant: str) -> None:
        """Wait until the tenant may use a parser, or raise `ParsersBusy`.

        One thread of a tenant waits in any case, so that a parser that becomes free has work.
        """
        is_next = not self._waiting[tenant]
        give_up_at = time.monotonic() + MAX_WAIT_S
        self._waiting[tenant] += 1
        try:
            while not self._has_room(tenant):
                started_at = self._started_at.get(tenant, 0.0)
                deadline = give_up_at if is_next else min(give_up_at, started_at + QUICK_S)
                remaining_s = deadline - time.monotonic()
                if remaining_s <= 0:
                    raise ParsersBusy(self._schedule_retry(tenant))
                self._changed.wait(remaining_s)
        finally:
            self._waiting -= Counter([tenant])

    def _schedule_retry(self, tenant: str) -> float:
        now = time.monotonic()
        self._last_retry_at = {name: at for name, at in self._last_retry_at.items() if at > now}
        after_last_s = self._last_retry_at.get(tenant, now) + RETRY_SPACING_S - now
        delay_s = min(max(after_last_s, FIRST_RETRY_S), MAX_RETRY_S)
        self._last_retry_at[tenant] = now + delay_s
        return delay_s

    def _has_room(self, tenant: str) -> bool:
        return self._active.total() < (self._shared if self._active[tenant] else self._limit)
