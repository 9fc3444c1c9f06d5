"""Waiting for what other threads or processes do, without taking their cores from them."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Final

LEAST_PAUSE_S: Final = 0.005
MOST_PAUSE_S: Final = 0.2
PAUSE_SHARE: Final = 0.25
"""Of the time that has been waited: nothing is noticed later than by that."""


def looks(seconds: float) -> Iterator[None]:
    """The moments at which to look, for so long: at once, then ever more seldom, and once when the time is up."""
    begun = time.monotonic()
    yield
    while (waited_s := time.monotonic() - begun) < seconds:
        time.sleep(min(max(LEAST_PAUSE_S, waited_s * PAUSE_SHARE), MOST_PAUSE_S, seconds - waited_s))
        yield
