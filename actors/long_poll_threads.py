"""The threads that hold one process's long polls, and what the process knows about the provider's route for them."""

import threading
import time
from collections.abc import Callable
from typing import Final

PAUSE_S: Final = 300.0
"""How long a process makes no long polls after one has failed."""
TRIAL_S: Final = 1.0
"""A request that has not been refused after this long is taken to be held."""
CLOSE_WAIT_S: Final = 0.5
"""The most that a shutdown waits for the threads to hand their jobs back, if the database is slow."""


class LongPollThreads:
    """Runs up to `size` long polls, each in a daemon thread, so that none delays the end of the process."""

    def __init__(self, size: int = 0, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._size = size
        self._monotonic = monotonic
        self._changed = threading.Condition()
        self._reserved = 0
        self._paused_until = float("-inf")
        self._trial_ends_at: float | None = None
        self._is_closed = False

    @property
    def is_paused(self) -> bool:
        """Whether no request may be made now, because one has failed or the process is stopping."""
        return self._is_closed or self._monotonic() < self._paused_until

    def try_reserve(self) -> bool:
        """Reserve a thread, if one is free. Then call `start` or `release`."""
        with self._changed:
            if self.is_paused or self._reserved >= self._size:
                return False
            self._reserved += 1
            return True

    def release(self) -> None:
        """End a reservation."""
        with self._changed:
            self._reserved -= 1
            self._changed.notify_all()

    def start(self, long_poll: Callable[[], None]) -> None:
        """Run a function in the reserved thread, and release that afterwards."""

        def run() -> None:
            try:
                long_poll()
            finally:
                self.release()

        threading.Thread(target=run, name="long poll", daemon=True).start()

    def wait_for_trial(self) -> None:
        """Let the first request go alone, so that a provider without the route costs one call instead of five."""
        with self._changed:
            if self._trial_ends_at is None:
                self._trial_ends_at = self._monotonic() + TRIAL_S
                return
            remaining_s = self._trial_ends_at - self._monotonic()
            self._changed.wait_for(self._is_trial_over, remaining_s)

    def record_success(self) -> None:
        """The provider has held a request."""
        with self._changed:
            if not self.is_paused:
                self._trial_ends_at = self._monotonic()
                self._changed.notify_all()

    def record_failure(self) -> None:
        """Pause for `PAUSE_S`, and then begin with a trial again."""
        with self._changed:
            self._paused_until = self._monotonic() + PAUSE_S
            self._trial_ends_at = None
            self._changed.notify_all()

    def close(self) -> None:
        """Allow no further requests. Closing the provider's connections then ends those that are held."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def join(self, timeout_s: float = CLOSE_WAIT_S) -> bool:
        """Wait for all threads to end, and return whether they have."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._reserved, timeout_s)

    def _is_trial_over(self) -> bool:
        return self.is_paused or self._trial_ends_at is None or self._monotonic() >= self._trial_ends_at
