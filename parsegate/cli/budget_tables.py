"""The terminal table of budgets, and the notes below it."""

from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final
from zoneinfo import ZoneInfo

from rich import box
from rich.markup import escape
from rich.table import Table

from domain.clock import format_local, parse_utc
from domain.money.amounts import format_usd_estimate
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from parsegate.cli.formatting import format_credit_amount, format_dollars, pluralize
from parsegate.cli.tables import printable

_HEADINGS: Final = ("budget", "limit", "spent", "reserved", "remaining", "resets", "forecast")


def budget_tables(response: Mapping[str, Any]) -> Iterator[Table]:
    """Yield progressively narrower budget tables. Amounts are never truncated."""
    zone = ZoneInfo(response["timezone"])
    rows = [_cells(budget, zone) for budget in response["budgets"]]
    for dropped in (set(), {"forecast"}, {"forecast", "resets"}):
        headings = [heading for heading in _HEADINGS if heading not in dropped]
        table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
        for heading in headings:
            is_name = heading == "budget"
            right_aligned = heading in {"limit", "spent", "reserved", "remaining"}
            table.add_column(
                heading, justify="right" if right_aligned else "left", overflow="fold", no_wrap=not is_name
            )
        for row in rows:
            table.add_row(*(row.get(heading, "-") for heading in headings))
        yield table


def _cells(budget: Mapping[str, Any], zone: ZoneInfo) -> dict[str, str]:
    """Format a row by heading. A default has a limit, but the rows that inherit it have the spending."""
    cells = {
        "budget": escape(printable(budget["budget"])),
        "limit": _format_limit(budget),
        "resets": _format_time(budget["window"]["ends_at"], zone),
    }
    if parse_budget_key(budget["budget"]).scope.is_default:
        return cells
    if budget["free_usd"] is not None:
        cells["remaining"] = _format_amount(budget, "free")
    return cells | {
        "spent": _format_amount(budget, "spent"),
        "reserved": _format_amount(budget, "reserved"),
        "forecast": _format_forecast(budget),
    }


def budget_notes(response: Mapping[str, Any]) -> Iterator[str]:
    """Yield the notes to print under a budget table."""
    budgets = response["budgets"]
    # The note says why the global daily budget is not listed: it is not set, or the token may not see it.
    if all(budget["budget"] != str(GLOBAL_DAY) for budget in budgets):
        if response["daily_limit_usd"] is not None:
            yield from _describe_own_day(response)
        yield str(response["note"])
    for budget in budgets:
        for note in _notes_of(budget, budgets, ZoneInfo(response["timezone"])):
            yield f"{printable(budget['budget'])}: {note}"


def _describe_own_day(response: Mapping[str, Any]) -> Iterator[str]:
    """Give today's amounts to a token that does not see the global daily budget, and perhaps no other."""
    yield f"Spent today: {format_dollars(response['spent_usd'])}. Reserved: {format_dollars(response['reserved_usd'])}."
    limit = response["daily_limit_usd"]
    yield f"The shared daily budget is {limit if limit == 'unlimited' else format_dollars(limit)}."


def _notes_of(budget: Mapping[str, Any], budgets: Sequence[Mapping[str, Any]], zone: ZoneInfo) -> Iterator[str]:
    if budget["waiting_jobs"]:
        yield f"It holds up {pluralize(budget['waiting_jobs'], 'job')}."
    if budget["jobs_over_limit"]:
        yield f"No reset will start {pluralize(budget['jobs_over_limit'], 'job')}, only a higher limit."
    members = budget["users"] or budget["tenants"]
    if members and members["active"]:
        yield _describe_members(budget, members, budgets)
    if budget["extra_until"] and not _has_default_increase(budget, budgets):
        yield _describe_increase(budget, zone)
    if budget["inherited"]:
        return
    if budget["note"]:
        yield budget["note"]
    exhausted_at = budget["forecast"]["reaches_limit_at"]
    if exhausted_at and not budget["note"]:
        yield f"At the current rate, the budget runs out around {_format_time(exhausted_at, zone)}."


def _has_default_increase(budget: Mapping[str, Any], budgets: Sequence[Mapping[str, Any]]) -> bool:
    """True if a budget's increase is a copy of its default's, which has the note about it."""
    default = str(parse_budget_key(budget["budget"]).default)
    return any(other["budget"] == default and other["extra_until"] == budget["extra_until"] for other in budgets)


def _describe_members(
    default: Mapping[str, Any], members: Mapping[str, int], budgets: Sequence[Mapping[str, Any]]
) -> str:
    """Say how many users or tenants have spent under a default, and how to see those who are not listed."""
    active = pluralize(members["active"], "user" if default["users"] else "tenant")
    note = f"Used by {active} so far, and used up by {members['exhausted']:,}."
    key = parse_budget_key(default["budget"])
    listed = sum(budget["inherited"] and parse_budget_key(budget["budget"]).default == key for budget in budgets)
    return f"{note} To list them all, use 'parsegate budget show --all-users'." if listed < members["active"] else note


def _describe_increase(budget: Mapping[str, Any], zone: ZoneInfo) -> str:
    note = f"Increased by {_format_amount(budget, 'extra')} until {_format_time(budget['extra_until'], zone)}."
    count = budget["extra_windows"]
    if count <= 1:
        return note
    windows = pluralize(count, parse_budget_key(budget["budget"]).period)
    return f"{note} Each of {windows} gets the whole increase: {_format_amount(budget, 'extra', count)} in total."


def _format_limit(budget: Mapping[str, Any]) -> str:
    if budget["limit_usd"] == "unlimited":
        return "unlimited"
    extra = f" + {_format_amount(budget, 'extra')}" if budget["extra_usd"] else ""
    origin = " (default)" if budget["inherited"] else ""
    return _format_amount(budget, "limit") + extra + origin


def _format_amount(budget: Mapping[str, Any], name: str, times: int = 1) -> str:
    """Format one of a budget's amounts, or a multiple of it, in the unit of its limit."""
    if budget["unit"] == "credits":
        return format_credit_amount(budget[f"{name}_credits"] * times)
    return format_dollars(budget[f"{name}_usd"] * times)


def _format_forecast(budget: Mapping[str, Any]) -> str:
    expected, low, high = (
        _format_expected(budget, budget["forecast"][f"{name}_usd"]) for name in ("expected", "low", "high")
    )
    return expected if low == high else f"{expected} ({low} to {high})"


def _format_expected(budget: Mapping[str, Any], usd: float) -> str:
    """Format a forecast, which the API gives only in dollars, in the unit of the budget's limit."""
    if budget["unit"] == "credits" and budget["limit_usd"]:
        return format_credit_amount(round(usd * budget["limit_credits"] / budget["limit_usd"], 1))
    return format_usd_estimate(Decimal(str(usd)))


def _format_time(text: str, zone: ZoneInfo) -> str:
    return format_local(parse_utc(text), zone)
