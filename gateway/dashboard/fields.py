"""Parses what people type into the dashboard's forms. Each error message names the field by its label."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final, TypeVar
from zoneinfo import ZoneInfo

from domain.clock import parse_duration
from domain.errors import RequestRejected
from domain.ids import ID_RULE, CallerId, parse_caller_id
from domain.money.amounts import Amount, parse_amount, parse_amount_or_unlimited
from domain.spelling import canonical_name
from domain.time_ranges import parse_bound

MAX_NAME_LENGTH: Final = 200
DATE_LENGTH: Final = len("2027-01-31")

E = TypeVar("E", bound=StrEnum)


def parse_name(label: str, text: str) -> str:
    name = text.strip()
    if not 0 < len(name) <= MAX_NAME_LENGTH or not name.isprintable():
        raise RequestRejected(f"{label} must have 1 to {MAX_NAME_LENGTH} printable characters.")
    return name


def parse_user(label: str, text: str) -> CallerId:
    try:
        return parse_caller_id(text.strip())
    except ValueError:
        raise RequestRejected(f"{label} must be {ID_RULE}.") from None


def parse_choice(label: str, text: str, choices: type[E]) -> E:
    try:
        return choices(canonical_name(text, choices))
    except ValueError:
        raise RequestRejected(f"{label} must be one of {', '.join(choices)}, not {text[:40]!r}.") from None


def parse_money(label: str, text: str, *, allow_unlimited: bool = True) -> Amount | None:
    """Parse dollars or credits. None means unlimited."""
    try:
        return parse_amount_or_unlimited(text) if allow_unlimited else parse_amount(text)
    except ValueError as error:
        raise RequestRejected(f"{label} {error}.") from None


def parse_end(label: str, text: str, now: datetime, zone: ZoneInfo) -> datetime:
    """Parse a duration from now, a date (its end) or a future time. A time without an offset is in `zone`."""
    end = _parse_moment(label, text.strip(), now, zone)
    if end <= now:
        raise RequestRejected(f"{label} must be in the future. It is now {now.astimezone(zone):%Y-%m-%d %H:%M %Z}.")
    return end


def _parse_moment(label: str, text: str, now: datetime, zone: ZoneInfo) -> datetime:
    with suppress(ValueError, OverflowError):
        if (duration := parse_duration(text)) is not None:
            return now + duration
        moment = datetime.fromisoformat(text)
        if len(text) <= DATE_LENGTH:
            moment = parse_bound(text, now, zone, is_end=True)
        moment = moment.replace(tzinfo=moment.tzinfo or zone).astimezone(UTC)
        moment.astimezone(zone)  # It must be possible to display it.
        return moment
    raise RequestRejected(f"{label} must be a duration (12h, 90d), a date (2027-01-31) or a time (2027-01-31 18:00).")
