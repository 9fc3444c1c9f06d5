"""Bounds the wait for an object store without limiting the length of a transfer.

A request runs in a thread of its own. Whenever the store has been silent for a second, a probe asks whether it still
answers. The caller waits for as long as the probes succeed, and the request is not far too slow for its size.
"""

import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Final

from models.storage.remote.network_wait import network_wait

SILENCE_S: Final = 1.0
MIN_BYTES_PER_S: Final = 10 * 1024
UPLOAD_GRACE_S: Final = 20.0
"""Added to an upload's time at that rate. After its start, SeaweedFS holds all but empty writes for up to 15 s."""


class Watchdog:
    """Runs requests to one store. Methods raise the probe's error, or `TimeoutError` if it exceeds `patience_s`.

    Uploads have their own probe, because a store may answer reads while it holds every write.
    """

    def __init__(self, read_probe: Callable[[], None], write_probe: Callable[[], None], patience_s: float) -> None:
        self._reads, self._writes = _Probe(read_probe, patience_s), _Probe(write_probe, patience_s)
        self._patience_s = patience_s
        self._is_reachable = False
        """False at first and after a failed probe."""

    def run[T](self, request: Callable[[], T], size: int | None = 0) -> T:
        """Return the result of `request`, which may continue after an error.

        Args:
            size: how many bytes it transfers; None if that is unknown.
        """
        limit_s = math.inf if size is None else 2 * self._patience_s + size / MIN_BYTES_PER_S
        return self._run(request, self._reads, limit_s, lambda: 0)

    def upload(self, request: Callable[[], None], size: int, progress: Callable[[], int]) -> None:
        """Like `run`. `progress` is called every second, and no probe is sent while its result changes."""
        self._run(request, self._writes, UPLOAD_GRACE_S + size / MIN_BYTES_PER_S, progress)

    def check(self) -> None:
        """Probe the store now."""
        with network_wait():
            self._check(self._reads)

    def _run[T](self, request: Callable[[], T], probe: _Probe, limit_s: float, progress: Callable[[], int]) -> T:
        with network_wait():
            # Some stores create a missing bucket on the first write, and a hung one may apply a write much later.
            if not self._is_reachable:
                self._check(self._reads)
            response, deadline, position = in_thread(request), time.monotonic() + limit_s, 0
            while not wait([response], SILENCE_S).done:
                if time.monotonic() > deadline:
                    raise TimeoutError(f"no response within {limit_s:.0f} s")
                previous, position = position, progress()
                if position == previous and time.monotonic() - probe.answered_at >= SILENCE_S:
                    self._check(probe)
            result = response.result()
            probe.answered_at = time.monotonic()
            return result

    def _check(self, probe: _Probe) -> None:
        try:
            probe.send()
        except Exception:
            self._is_reachable = False
            raise
        self._is_reachable = True


class _Probe:
    """A cheap request that concurrent callers share."""

    def __init__(self, request: Callable[[], None], patience_s: float) -> None:
        self._request, self._patience_s = request, patience_s
        self._lock = threading.Lock()
        self._pending: tuple[Future[None], float] | None = None
        self.answered_at = -math.inf
        """When the store last answered a request of this kind."""

    def send(self) -> None:
        with self._lock:
            now = time.monotonic()
            if self._pending is None or self._pending[0].done() or self._pending[1] <= now:
                self._pending = in_thread(self._request), now + self._patience_s
            response, deadline = self._pending
        if not wait([response], deadline - now).done:
            raise TimeoutError(f"no response within {self._patience_s:g} s")
        response.result()
        self.answered_at = time.monotonic()


def in_thread[T](function: Callable[[], T]) -> Future[T]:
    """Start a daemon thread: an executor's threads would keep the process from exiting while the store hangs."""
    future = Future[T]()

    def run() -> None:
        try:
            future.set_result(function())
        except Exception as error:  # noqa: BLE001 - raised in the caller's thread
            future.set_exception(error)

    threading.Thread(target=run, name="store-request", daemon=True).start()
    return future
