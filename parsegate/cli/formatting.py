"""Formatting shared by the commands' output. It imports little, so that ``--help`` stays quick."""

from collections.abc import Iterable
from datetime import timedelta
from decimal import Decimal
from typing import Final

from domain.money.amounts import format_usd, format_usd_column

MAX_NAME_CHARS: Final = 30
"""Users choose their own names, and one long name must not widen a whole table."""


def format_dollars(amount: float) -> str:
    """Format a dollar amount from an API response."""
    return format_usd(Decimal(str(amount)))


def format_dollar_column(amounts: Iterable[float]) -> list[str]:
    """Format dollar amounts from an API response so that their points line up."""
    return format_usd_column([Decimal(str(amount)) for amount in amounts])


def format_number(amount: float) -> str:
    """Format credits from an API response, without their unit."""
    return f"{amount:,.3f}".rstrip("0").rstrip(".")


def format_credit_amount(amount: float) -> str:
    """Format credits from an API response, with their unit."""
    return "1 credit" if amount == 1 else f"{format_number(amount)} credits"


def short_name(name: str) -> str:
    """Shorten a user's name for a table."""
    return name if len(name) <= MAX_NAME_CHARS else f"{name[: MAX_NAME_CHARS - 3]}..."


def pluralize(number: float, noun: str) -> str:
    """Format a count with its noun: ``1 job``, ``1,200 jobs``."""
    return f"{number:,.15g} {noun}{'' if number == 1 else 's'}"


def format_age(age: timedelta) -> str:
    """Format a duration in its largest whole unit: ``11 minutes``, ``3 days``."""
    for unit, unit_s in (("day", 86_400), ("hour", 3_600), ("minute", 60)):
        if age.total_seconds() >= unit_s:
            return pluralize(age.total_seconds() // unit_s, unit)
    return pluralize(int(age.total_seconds()), "second")


def mode_name(value: str) -> str:
    """Name a mode for people. The local parser is ``mock`` only in JSON."""
    return "local" if value == "mock" else value


def sentence(message: object) -> str:
    """Add a full stop if a message lacks one, so that another sentence can follow it."""
    text = str(message)
    return text if text.endswith((".", "?", "!", "?)")) else f"{text}."
