"""Parses what people type into the dashboard's forms. Each error message names the field by its label."""

from datetime import datetime
from enum import StrEnum
from typing import Final
from zoneinfo import ZoneInfo

from domain.clock import format_local
from domain.errors import RequestRejected
from domain.ids import ID_RULE, CallerId, parse_caller_id
from domain.money.amounts import Amount, parse_amount, parse_amount_or_unlimited
from domain.spelling import canonical_name
from domain.time_ranges import DEADLINE_RULE, parse_deadline

MAX_NAME_LENGTH: Final = 200


def parse_name(label: str, text: str) -> str:
    name = text.strip()
    if not 0 < len(name) <= MAX_NAME_LENGTH or not name.isprintable():
        raise RequestRejected(f"{label} must have 1 to {MAX_NAME_LENGTH} printable characters.")
    return name


def parse_user(text: str) -> CallerId:
    try:
        return parse_caller_id(text.strip())
    except ValueError:
        raise RequestRejected(f"The user id must be {ID_RULE}.") from None


def parse_choice[E: StrEnum](label: str, text: str, choices: type[E]) -> E:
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
    """Parse a deadline that is in the future."""
    try:
        end = parse_deadline(text, now, zone)
    except ValueError:
        raise RequestRejected(f"{label} must be {DEADLINE_RULE}.") from None
    if end <= now:
        raise RequestRejected(f"{label} must be in the future. It is now {format_local(now, zone)}.")
    return end
