"""The circuit breaker of one provider endpoint. Pure functions.

It opens when too many recent calls failed or were slow, and immediately when the API key is rejected. After a pause
that grows with each opening, one probe call is allowed (half open), and a good response closes the breaker. Only
transient errors count as failures: a rejected request says nothing about the endpoint's health, and 429s are handled by
the rate limiter.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

WINDOW: Final = timedelta(seconds=30)
MAX_SAMPLE: Final = 50
"""The number of latest calls within `WINDOW` that are considered."""
MIN_BAD_CALLS: Final = 3
BAD_SHARE: Final = 0.5
FIRST_OPEN: Final = timedelta(seconds=2)
MAX_OPEN: Final = timedelta(seconds=10)
"""Bounds the time that it takes to notice a recovery."""
REFUSED_OPEN: Final = timedelta(seconds=60)
PROBE_TIMEOUT: Final = timedelta(seconds=15)
"""After this long a probe is presumed lost and no longer blocks the next one."""
PROBE_PAUSE: Final = timedelta(seconds=2)
"""How long other callers wait while a probe is in progress."""


class BreakerState(StrEnum):
    """A circuit breaker's state: `closed` allows calls, `open` blocks them, and `half_open` allows one probe call."""

    CLOSED = "closed"
    OPEN = "open"
    HALF_OPEN = "half_open"


@dataclass(frozen=True)
class CallSample:
    """A recent call: whether it failed with a transient error, and whether it was slow or still is."""

    failed: bool
    slow: bool


@dataclass(frozen=True)
class Breaker:
    """The state of one endpoint's breaker.

    Args:
        opened_at: None while it is closed.
        probe_at: when the next probe may be sent.
        openings: how many times in a row it has opened.
        recovered_at: calls that started earlier are ignored.
        refused_key: the id of the API key whose rejection opened it. An operator must then fix the key.
    """

    opened_at: datetime | None = None
    probe_at: datetime | None = None
    openings: int = 0
    why: str = ""
    recovered_at: datetime | None = None
    refused_key: str | None = None

    @property
    def is_open(self) -> bool:
        """True while it is open or half open."""
        return self.opened_at is not None

    @property
    def is_key_rejected(self) -> bool:
        return self.refused_key is not None

    @property
    def cause(self) -> str:
        """Why it is open, for people."""
        problem = "LlamaParse rejected the API key" if self.is_key_rejected else "LlamaParse is unavailable"
        return f"{problem}: {self.why}"

    def state(self, *, is_probed: bool) -> BreakerState:
        """The state, given whether a probe is in progress."""
        if not self.is_open:
            return BreakerState.CLOSED
        return BreakerState.HALF_OPEN if is_probed else BreakerState.OPEN

    def opened(self, why: str, now: datetime, *, refused_key: str | None = None) -> Breaker:
        """Open the breaker, for longer after each failed probe, or for `REFUSED_OPEN` if `refused_key` was rejected."""
        wait = min(MAX_OPEN, FIRST_OPEN * 2 ** min(self.openings, 10)) if refused_key is None else REFUSED_OPEN
        return replace(
            self,
            opened_at=self.opened_at or now,
            probe_at=now + wait,
            openings=self.openings + 1,
            why=why,
            refused_key=refused_key,
        )

    def closed(self, now: datetime) -> Breaker:
        return Breaker(recovered_at=now)


def trip_reason(calls: Sequence[CallSample]) -> str | None:
    """Return why these recent calls should open the breaker, or None if they should not."""
    failed, slow = sum(call.failed for call in calls), sum(call.slow and not call.failed for call in calls)
    if failed + slow < max(MIN_BAD_CALLS, BAD_SHARE * len(calls)):
        return None
    if not slow:
        return f"{failed} of the last {len(calls)} calls failed"
    if not failed:
        return f"{slow} of the last {len(calls)} calls were too slow"
    return f"{failed} of the last {len(calls)} calls failed and {slow} were too slow"
