"""Timeouts for many futures with one timer. A timer for each would be a large part of what a webhook costs."""

import asyncio


class Deadlines[Result]:
    """Gives each future that is still pending at its deadline the result `timed_out`."""

    def __init__(self, timed_out: Result) -> None:
        self._timed_out = timed_out
        self._ends_at: dict[asyncio.Future[Result], float] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._next_at = float("inf")

    def add(self, future: asyncio.Future[Result], ends_at: float) -> None:
        """Watch a future until `remove`. `ends_at` is a time of its loop."""
        self._ends_at[future] = ends_at
        if ends_at < self._next_at:
            self._wake_at(ends_at)

    def remove(self, future: asyncio.Future[Result]) -> None:
        del self._ends_at[future]

    def _wake_at(self, at: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._next_at = at
        self._timer = asyncio.get_running_loop().call_at(at, self._expire)

    def _expire(self) -> None:
        # A timer may fire just before its time.
        now = max(self._next_at, asyncio.get_running_loop().time())
        self._next_at = float("inf")
        later = []
        for future, ends_at in self._ends_at.items():
            if ends_at > now:
                later.append(ends_at)
            elif not future.done():
                future.set_result(self._timed_out)
        if later:
            self._wake_at(min(later))
