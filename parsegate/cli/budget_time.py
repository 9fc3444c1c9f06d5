"""Shows a time in the budget's time zone, as the server's messages beside it do."""

from datetime import datetime
from typing import Final
from zoneinfo import ZoneInfo

import click

from domain.clock import format_local, parse_utc
from domain.settings import read_settings

_KEY: Final = f"{__name__}.zone"


def format_budget_time(time: str | datetime) -> str:
    """Format a time from an API response, or from one of the client's records."""
    return format_local(parse_utc(time) if isinstance(time, str) else time, budget_zone())


def budget_zone() -> ZoneInfo:
    """Return the configured zone. A command reads it once, because it may print a time for each of many files."""
    context = click.get_current_context(silent=True)
    known: dict[str, ZoneInfo] = {} if context is None else context.meta
    if _KEY not in known:
        known[_KEY] = read_settings().budget_timezone
    return known[_KEY]
