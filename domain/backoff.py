"""How long to wait before trying again."""

from __future__ import annotations

from random import Random


def backoff_s(tries: int, *, first_s: float, max_s: float, random: Random) -> float:
    """Seconds to wait after `tries` failures: doubling from `first_s` to `most_s`, then scattered between half and all.

    Scattered, so that what failed together does not come back together.
    """
    delay_s = min(max_s, first_s * 2.0 ** min(tries, 30))
    return delay_s * (0.5 + random.random() / 2)
