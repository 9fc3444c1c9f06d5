"""The start and end of a report's period, as people type them."""

from __future__ import annotations

import re
from datetime import date, datetime
from typing import Final
from zoneinfo import ZoneInfo

from domain.clock import parse_duration, parse_utc
from domain.money.budgets import Period, window_at

BOUND_HINT: Final = "Use a date (2026-11-24), a month (2026-11), a time (2026-11-24T18:00:00Z) or an age (7d, 12h)."


def parse_bound(text: str, now: datetime, zone: ZoneInfo, *, is_end: bool = False) -> datetime:
    """Parse a time with an offset, an age such as ``7d``, or a day or month: its start in `zone`, or its end.

    Raises:
        ValueError: the text is none of these.
    """
    text = text.strip()
    try:
        if (age := parse_duration(text.removesuffix(" ago"))) is not None:
            return now - age
        if len(text) > 10:
            # An unescaped plus sign in a query string arrives as a space.
            return parse_utc(text[:11] + text[11:].replace(" ", "+"))
        is_month = re.fullmatch(r"\d{4}-\d{2}", text) is not None
        day = date.fromisoformat(f"{text}-01" if is_month else text)
        period = Period.MONTH if is_month else Period.DAY
        window = window_at(period, datetime(day.year, day.month, day.day, 12, tzinfo=zone), zone)
    except OverflowError:
        raise ValueError("the time is out of range") from None
    return window.ends_at if is_end else window.starts_at
