"""Time parsing and formatting, and the injectable clock type."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime

Clock = Callable[[], datetime]
"""Returns the current time as an aware UTC datetime."""


def boot_seconds() -> float:
    """Return the seconds since boot. Unlike `time.monotonic`, this includes time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def parse_utc(text: str) -> datetime:
    """Parse an RFC 3339 time into UTC. Raise `ValueError` if it is malformed or has no offset."""
    moment = datetime.fromisoformat(text)
    if moment.tzinfo is None:
        raise ValueError(f"the time {text} has no UTC offset")
    return moment.astimezone(UTC)


def format_utc(moment: datetime) -> str:
    """Format a time as RFC 3339 in UTC with microseconds. The strings sort chronologically."""
    # strftime does not zero-pad years below 1000.
    return moment.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"
