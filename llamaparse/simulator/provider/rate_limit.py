"""The provider's rate limits. Its algorithm is not published, so the simulator has the three usual ones."""

from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

from llamaparse.simulator.settings import Limit


class Limiter(Protocol):
    def try_acquire(self) -> bool:
        """Record a call and return True if the limit has room for it."""


class SlidingWindow:
    """Allows at most `limit.count` calls in any window of `limit.seconds`.

    Args:
        count_refused: refused calls count too, so retrying delays acceptance.
    """

    def __init__(self, limit: Limit, clock: Callable[[], float], count_refused: bool = False) -> None:
        self.limit = limit
        self._clock = clock
        self._count_refused = count_refused
        self._counted: deque[float] = deque(maxlen=limit.count)

    def try_acquire(self) -> bool:
        now = self._clock()
        has_room = len(self._counted) < self.limit.count or now - self._counted[0] >= self.limit.seconds
        if has_room or self._count_refused:
            self._counted.append(now)
        return has_room


class FixedWindow:
    """Allows `limit.count` calls in each period of the clock. Counting refused calls would change nothing."""

    def __init__(self, limit: Limit, clock: Callable[[], float]) -> None:
        self._limit = limit
        self._clock = clock
        self._period = -1.0
        self._calls = 0

    def try_acquire(self) -> bool:
        period = self._clock() // self._limit.seconds
        if period != self._period:
            self._period = period
            self._calls = 0
        self._calls += 1
        return self._calls <= self._limit.count


class TokenBucket:
    """Holds `limit.count` tokens, and refills in `limit.seconds`.

    Args:
        count_refused: a refused call takes a token too, which leaves the bucket in debt.
    """

    def __init__(self, limit: Limit, clock: Callable[[], float], count_refused: bool = False) -> None:
        self._limit = limit
        self._clock = clock
        self._count_refused = count_refused
        self._tokens = float(limit.count)
        self._filled_at = clock()

    def try_acquire(self) -> bool:
        now = self._clock()
        refill = (now - self._filled_at) * self._limit.count / self._limit.seconds
        self._tokens = min(self._tokens + refill, self._limit.count)
        self._filled_at = now
        has_room = self._tokens >= 1
        if has_room or self._count_refused:
            self._tokens = max(self._tokens - 1, -self._limit.count)
        return has_room


LIMITERS: Final[dict[str, Callable[[Limit, Callable[[], float]], Limiter]]] = {
    "sliding": SlidingWindow,
    "sliding-strict": lambda limit, clock: SlidingWindow(limit, clock, count_refused=True),
    "fixed": FixedWindow,
    "bucket": TokenBucket,
    "bucket-strict": lambda limit, clock: TokenBucket(limit, clock, count_refused=True),
}
"""By the names in `llamaparse.simulator.settings.LIMIT_ALGORITHMS`."""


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
