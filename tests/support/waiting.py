"""Waiting for what other threads or processes do, without taking their cores from them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Final, TypeVar

T = TypeVar("T")

LIMIT_S: Final = 30.0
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


def until(look: Callable[[], T | None], seconds: float = LIMIT_S, *, what: str = "it was not so") -> T:
    """What `look` answers, once that is true.

    Raises:
        AssertionError: it was not within `seconds`.
    """
    for _ in looks(seconds):
        if found := look():
            return found
    raise AssertionError(f"not within {seconds:.0f} s: {what}")
