"""Time parsing and formatting, and the injectable clock type."""

import re
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final

from domain.system import boot_clock

Clock = Callable[[], datetime]
"""Returns the current time as an aware UTC datetime."""

_DURATION: Final = re.compile(r"([1-9][0-9]{0,5})\s*([A-Za-z]+)")
_UNITS: Final = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), timedelta(seconds=1)),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), timedelta(minutes=1)),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), timedelta(hours=1)),
    **dict.fromkeys(("d", "day", "days"), timedelta(days=1)),
    **dict.fromkeys(("w", "week", "weeks"), timedelta(weeks=1)),
}


def boot_seconds() -> float:
    """Return the seconds since boot. Unlike `time.monotonic`, this includes time spent suspended."""
    return time.clock_gettime(boot_clock())


def parse_utc(text: str) -> datetime:
    """Parse an RFC 3339 time into UTC. Raise `ValueError` if it is malformed or has no offset."""
    moment = datetime.fromisoformat(text)
    if moment.tzinfo is None:
        raise ValueError(f"the time {text} has no UTC offset")
    return moment.astimezone(UTC)


def parse_duration(text: str) -> timedelta | None:
    """Parse a duration such as ``30m``, ``12h``, ``7d`` or ``2 weeks``. Return None for any other text."""
    match = _DURATION.fullmatch(text.strip())
    # A capital M means months in some tools and minutes in others.
    if match is None or match[2] == "M" or match[2].lower() not in _UNITS:
        return None
    return int(match[1]) * _UNITS[match[2].lower()]


def format_utc(moment: datetime) -> str:
    """Format a time as RFC 3339 in UTC with microseconds. The strings sort chronologically."""
    # strftime does not zero-pad years below 1000.
    return moment.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"


def format_local(moment: datetime, zone: tzinfo) -> str:
    """Format a time for a message, to the minute: ``2027-01-31 18:00 CET``."""
    try:
        local = moment.astimezone(zone)
    except OverflowError:  # The last hours of the year 9999.
        local = moment
    return f"{local:%Y-%m-%d %H:%M %Z}"


def format_time_of_day(moment: datetime, zone: tzinfo) -> str:
    """Format a time that is near, to the second: ``18:00:05 CET``."""
    return f"{moment.astimezone(zone):%H:%M:%S %Z}"
