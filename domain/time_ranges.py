"""Times as people type them: the bounds of a report's period, and the end of an increase or a token.

Days, and times without an offset, are in the budget's time zone.
"""

import re
from datetime import UTC, date, datetime, time, timedelta
from typing import Final
from zoneinfo import ZoneInfo

from domain.clock import parse_duration, parse_utc
from domain.money.budgets import Period, window_at

BOUND_HINT: Final = (
    "Use a date (2026-11-24, today), a month (2026-11), a time (18:00, 2026-11-24T18:00:00Z) or an age (7d, 12h)."
)
DEADLINE_RULE: Final = (
    "a duration (12h, 90d), the last day (today, tomorrow, 2027-01-31) or a time (18:00, 2027-01-31T18:00:00Z)"
)

_DAYS_FROM_TODAY: Final = {"yesterday": -1, "today": 0, "tomorrow": 1}
_LOCAL_TIME: Final = re.compile(
    r"(?:(?P<day>[a-z]+|\d{4}-\d\d-\d\d),? (?:at )?)?"
    r"(?P<hour>\d\d?)(?::(?P<minute>\d\d)(?::(?P<second>\d\d))?)? ?(?P<half>am|pm)?(?: (?P<zone>[a-z]{3,5}))?"
)
"""``18:00``, ``tomorrow 6pm`` or ``2027-01-31 18:00 cet``. A time with a T is a program's, and needs its offset."""


def parse_bound(text: str, now: datetime, zone: ZoneInfo, *, is_end: bool = False) -> datetime:
    """Parse an age such as ``7d``, a time, or a day or month: its start, or its end. A time of day alone is today's.

    Raises:
        ValueError: the text is none of these.
    """
    text = " ".join(text.split())
    try:
        if (age := parse_duration(text.removesuffix(" ago"))) is not None:
            return now - age
        return _parse_moment(text, now, zone, is_end=is_end)
    except OverflowError:
        raise ValueError("the time is out of range") from None


def parse_deadline(text: str, now: datetime, zone: ZoneInfo) -> datetime:
    """Parse a duration from `now`, a time, or a day or month, which is included. A time of day alone is the next one.

    Raises:
        ValueError: the text is none of these.
    """
    text = " ".join(text.split())
    try:
        if (duration := parse_duration(text.removeprefix("in "))) is not None:
            deadline = now + duration
        else:
            deadline = _parse_moment("today" if text.lower() == "midnight" else text, now, zone, is_end=True)
        local_time = _LOCAL_TIME.fullmatch(text.lower())
        if deadline <= now and local_time is not None and local_time["day"] is None:
            deadline = _parse_moment(f"tomorrow {text}", now, zone, is_end=True)
        deadline.astimezone(zone)  # It must be possible to display it.
    except OverflowError:
        raise ValueError("the time is out of range") from None
    return deadline


def _parse_moment(text: str, now: datetime, zone: ZoneInfo, *, is_end: bool) -> datetime:
    if (local_time := _LOCAL_TIME.fullmatch(text.lower())) is not None:
        return _local_moment(local_time, now, zone)
    if len(text) > len("2027-01-31"):
        # An unescaped plus sign in a query string arrives as a space.
        return parse_utc(text[:11] + text[11:].replace(" +", "+").replace(" -", "-").replace(" ", "+"))
    is_month = re.fullmatch(r"\d{4}-\d{2}", text) is not None
    day = _parse_day(f"{text}-01" if is_month else text, now, zone)
    window = window_at(Period.MONTH if is_month else Period.DAY, datetime.combine(day, time(12), zone), zone)
    return window.ends_at if is_end else window.starts_at


def _parse_day(text: str, now: datetime, zone: ZoneInfo) -> date:
    if (days := _DAYS_FROM_TODAY.get(text.lower())) is not None:
        return now.astimezone(zone).date() + timedelta(days=days)
    return date.fromisoformat(text)


def _local_moment(match: re.Match[str], now: datetime, zone: ZoneInfo) -> datetime:
    """Convert a match of `_LOCAL_TIME`. It may name UTC, or `zone` by the abbreviation that messages show."""
    if match["zone"] == "utc":
        zone = ZoneInfo("UTC")
    day = _parse_day(match["day"] or "today", now, zone)
    moment = datetime.combine(day, time(_hour_of(match), int(match["minute"] or 0), int(match["second"] or 0)), zone)
    if match["zone"] not in {None, f"{moment:%Z}".lower()}:
        raise ValueError("the time zone is unknown")
    return moment.astimezone(UTC)


def _hour_of(match: re.Match[str]) -> int:
    hour = int(match["hour"])
    if match["half"] is None:
        if match["minute"] is None:
            raise ValueError("a number alone is not a time")
        return hour
    if not 1 <= hour <= 12:
        raise ValueError("an hour with am or pm is from 1 to 12")
    return hour % 12 + (12 if match["half"] == "pm" else 0)
