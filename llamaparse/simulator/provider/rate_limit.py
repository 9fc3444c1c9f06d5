"""The provider's rate limit, as an exact sliding window."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from llamaparse.simulator.settings import Limit


class SlidingWindow:
    """Allows at most `limit.count` calls in any window of `limit.seconds`.

    It keeps the times of the last `count` accepted calls. Rejected calls are not recorded, so retrying does not delay
    acceptance.
    """

    def __init__(self, limit: Limit, clock: Callable[[], float]) -> None:
        self.limit = limit
        self._clock = clock
        self._granted: deque[float] = deque(maxlen=limit.count)

    def try_acquire(self) -> bool:
        """Record a call and return True if the window has room for it."""
        now = self._clock()
        full = len(self._granted) == self.limit.count
        if full and now - self._granted[0] < self.limit.seconds:
            return False
        self._granted.append(now)
        return True


class WindowPeak:
    """Tracks the most calls in any window. It is independent of the limiter, so that it can expose a violation."""

    def __init__(self, seconds: float, clock: Callable[[], float]) -> None:
        self._seconds = seconds
        self._clock = clock
        self._times: deque[float] = deque()
        self.peak = 0

    def record(self) -> None:
        now = self._clock()
        self._times.append(now)
        while now - self._times[0] >= self._seconds:
            self._times.popleft()
        self.peak = max(self.peak, len(self._times))
