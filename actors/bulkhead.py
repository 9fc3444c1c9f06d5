"""Servers that strangers name may be slow: they never get all threads of a process, and others go on meanwhile."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable
from typing import Final
from uuid import UUID

USUAL_THREADS: Final = 8
BUSY_S: Final = 30.0
"""Seconds after which who found no place looks again, if the end of another one's call has not called it before."""
SECONDS_EACH: Final = 0.2
"""So much longer for each that waits: looking again is a message, and a hundred thousand may come at once."""
MOST_WAITING: Final = 10_000
FOR_OTHERS: Final = 3
"""Of so many places one is kept for other tenants: a server may take ten minutes for each document."""


class Places:
    """How many calls of a kind may run at once in this process; of three or more, one is never for the same tenant.

    Args:
        most: at least 1.
        monotonic: seconds on a clock that never goes back.
    """

    def __init__(self, most: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._most, self._taken, self._monotonic = most, Counter[str](), monotonic
        self._waiting: dict[UUID, tuple[str, float]] = {}
        """Whose it is, and when it looks again by itself, perhaps in another process: then it is forgotten here."""
        self._lock = threading.Lock()

    def take(self, who: UUID, tenant: str) -> bool:
        """True if a call may begin; end it with `leave`. Otherwise `who` is remembered."""
        with self._lock:
            if self._has_room(tenant):
                self._taken[tenant] += 1
                self._waiting.pop(who, None)
                return True
            if who in self._waiting or len(self._waiting) < MOST_WAITING:
                self._waiting[who] = tenant, self._monotonic() + self._wait_s()
            return False

    def leave(self, tenant: str) -> UUID | None:
        """Who may come now, of those that found no place: of the tenant with the fewest calls; each is named once."""
        with self._lock:
            self._taken[tenant] -= 1
            self._taken = +self._taken  # who has no call any more is forgotten
            now = self._monotonic()
            self._waiting = {who: said for who, said in self._waiting.items() if said[1] >= now}
            following = min(self._waiting, key=lambda who: self._taken[self._waiting[who][0]], default=None)
            if following is not None:
                del self._waiting[following]
            return following

    def look_again_s(self) -> float:
        """How long who found no place waits, if nobody calls it before."""
        with self._lock:
            return self._wait_s()

    def resize(self, most: int) -> None:
        """Allow more or fewer."""
        with self._lock:
            self._most = most

    def _wait_s(self) -> float:
        return max(BUSY_S, SECONDS_EACH * len(self._waiting))

    def _has_room(self, tenant: str) -> bool:
        most_of_one = self._most - 1 if self._most >= FOR_OTHERS else self._most
        return self._taken.total() < self._most and self._taken[tenant] < most_of_one


class Strangers:
    """The places for documents' sources, half of the threads, and for callbacks, one more than a quarter.

    A thread is left for everything else where there are three at least.
    """

    def __init__(self) -> None:
        self.sources, self.callbacks = Places(1), Places(1)
        self.share(USUAL_THREADS)

    def share(self, threads: int) -> None:
        """Take the places from so many threads."""
        self.sources.resize(max(1, threads // 2))
        self.callbacks.resize(max(1, min(threads // 4 + 1, threads - threads // 2 - 1)))
