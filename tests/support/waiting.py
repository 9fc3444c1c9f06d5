"""Polls with backoff for work done by other threads or processes."""

import time
from collections.abc import Callable, Iterator
from typing import Final

LIMIT_S: Final = 30.0
MIN_PAUSE_S: Final = 0.005
MAX_PAUSE_S: Final = 0.2
PAUSE_SHARE: Final = 0.25
"""Each pause is this share of the time waited so far."""


def poll_ticks(seconds: float) -> Iterator[None]:
    """Yield at once, then at growing intervals, and a last time after `seconds`."""
    begun = time.monotonic()
    yield
    while (waited_s := time.monotonic() - begun) < seconds:
        time.sleep(min(max(MIN_PAUSE_S, waited_s * PAUSE_SHARE), MAX_PAUSE_S, seconds - waited_s))
        yield


def until[T](look: Callable[[], T | None], seconds: float = LIMIT_S, *, what: str = "it was not so") -> T:
    """Poll `look` and return its first truthy result. Raises AssertionError after `seconds`."""
    for _ in poll_ticks(seconds):
        if found := look():
            return found
    raise AssertionError(f"not within {seconds:.0f} s: {what}")
