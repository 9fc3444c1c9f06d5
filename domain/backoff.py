"""Exponential backoff with jitter."""

from random import Random


def backoff_s(tries: int, *, first_s: float, max_s: float, random: Random) -> float:
    """Return the seconds to wait after `tries` failures.

    The delay doubles from `first_s` up to `max_s`. Jitter picks 50 to 100% of it, so that simultaneous failures do not
    retry together.
    """
    delay_s = min(max_s, first_s * 2.0 ** min(tries, 30))
    return delay_s * (0.5 + random.random() / 2)
