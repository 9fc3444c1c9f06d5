"""Bounds the wait for an object store without limiting the length of a transfer.

A request runs in a thread of its own. Whenever the store has been silent for a second, a probe asks whether it still
answers. The caller waits for as long as the probes succeed, and the request is not far too slow for its size.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Final, TypeVar

from models.storage.remote.network_wait import network_wait

SILENCE_S: Final = 1.0
MIN_BYTES_PER_S: Final = 10 * 1024
GRACE_S: Final = 20.0
"""Added to a request's transfer time at that rate. A healthy SeaweedFS holds writes for up to 15 s after its start."""

T = TypeVar("T")


class Watchdog:
    """Runs requests to one store. Methods raise the probe's error, or `TimeoutError` if it exceeds `patience_s`."""

    def __init__(self, probe: Callable[[], None], patience_s: float) -> None:
        self._probe, self._patience_s = probe, patience_s
        self._lock = threading.Lock()
        self._probing: tuple[Future[None], float] | None = None
        self._answered_at: float | None = None
        """None at first and after a failed probe."""

    def run(self, request: Callable[[], T], size: int | None = 0, on_wait: Callable[[], None] = lambda: None) -> T:
        """Return the result of `request`, which may continue after an error.

        Args:
            size: how many bytes it transfers; None if that is unknown.
            on_wait: called every second.
        """
        limit_s = math.inf if size is None else GRACE_S + size / MIN_BYTES_PER_S
        with network_wait():
            # Some stores create a missing bucket on the first write, and a hung one may apply a write much later.
            if self._answered_at is None:
                self._check()
            response, deadline = in_thread(request), time.monotonic() + limit_s
            while not wait([response], SILENCE_S).done:
                if time.monotonic() > deadline:
                    raise TimeoutError(f"no response within {limit_s:.0f} s")
                if time.monotonic() - (self._answered_at or 0.0) >= SILENCE_S:
                    self._check()
                on_wait()
            result = response.result()
            self._answered_at = time.monotonic()
            return result

    def check(self) -> None:
        """Probe the store now."""
        with network_wait():
            self._check()

    def _check(self) -> None:
        with self._lock:  # Concurrent callers share one probe.
            now = time.monotonic()
            if self._probing is None or self._probing[0].done() or self._probing[1] <= now:
                self._probing = in_thread(self._probe), now + self._patience_s
            probe, deadline = self._probing
        if not wait([probe], deadline - now).done or probe.exception() is not None:
            self._answered_at = None
            raise (probe.done() and probe.exception()) or TimeoutError(f"no response within {self._patience_s:g} s")
        self._answered_at = time.monotonic()


def in_thread(function: Callable[[], T]) -> Future[T]:
    """Start a daemon thread: an executor's threads would keep the process from exiting while the store hangs."""
    future = Future[T]()

    def run() -> None:
        try:
            future.set_result(function())
        except Exception as error:  # noqa: BLE001 - raised in the caller's thread
            future.set_exception(error)

    threading.Thread(target=run, name="store-request", daemon=True).start()
    return future
