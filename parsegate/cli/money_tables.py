"""Terminal tables for quotes, budgets and usage."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

from rich import box
from rich.cells import cell_len
from rich.markup import escape
from rich.table import Table

from domain.ids import NO_USER
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.provenance_labels import provenance_label
from domain.money.amounts import format_usd_estimate
from domain.money.budgets import GLOBAL_DAY
from parsegate.cli.formatting import format_dollar_column, format_dollars, pluralize, short_name
from parsegate.cli.quote_notes import credit_notes, files_over_budget
from parsegate.cli.tables import printable


def quote_table(quote: Mapping[str, Any]) -> Table:
    """Build a table with a row for each file of a quote, and the total."""
    files = quote["files"]
    paid = {"paid": "right"} if "paid_pages" in quote else {}
    table = _table(
        {"document": "left", "pages": "right", **paid, "tier": "left", "credits": "right", "dollars": "right"}
    )
    table.add_column("starts")
    *file_dollars, total_dollars = format_dollar_column(entry["usd"] for entry in (*files, quote))
    for file, dollars in zip(files, file_dollars, strict=True):
        if "error" in file:
            table.add_row(_cell(file["filename"]), "-", *["-"] * len(paid), file["tier"], "-", "-", "not priced")
            continue
        table.add_row(
            _cell(file["filename"]),
            _format_pages(file),
            *_paid_cell(quote, file),
            file["tier"],
            _format_number(file["credits"]),
            dollars,
            _format_start(quote, file),
        )
    if len(files) > 1:
        table.add_section()
        table.add_row(
            _total_label(files),
            f"{quote['pages']:,}",
            *_paid_cell(quote, quote),
            "",
            _format_number(quote["credits"]),
            total_dollars,
            _format_start(quote, quote),
        )
    return table


def _paid_cell(quote: Mapping[str, Any], entry: Mapping[str, Any]) -> list[str]:
    return [f"{entry.get('paid_pages', entry['pages']):,}"] if "paid_pages" in quote else []


def _free_page_notes(quote: Mapping[str, Any]) -> Iterator[str]:
    """Yield which pages are free, and what that saves."""
    local = quote.get("local_pages", 0)
    reused = quote.get("reused_pages", 0)
    by_routing = quote.get("routing_saved_credits", 0)
    by_reuse = quote.get("saved_credits", 0) - by_routing

    def saving(credits: float) -> str:
        if not credits:
            return "nothing over going straight to LlamaParse"
        dollars = format_dollars(round(quote["saved_usd"] * credits / quote["saved_credits"], 9))
        return f"{_format_credits(round(credits, 3))} ({dollars})"

    of_all = f"of {pluralize(quote['pages'], 'page')}"
    if local:
        yield f"Routing parses {local:,} {of_all} locally, which saves {saving(by_routing)}."
    if reused:
        yield f"Earlier results already have {reused:,} {of_all}, which saves {saving(by_reuse)}."


def _format_pages(file: Mapping[str, Any]) -> str:
    if not file["pages_guessed"]:
        return f"{file['pages']:,}"
    if file["kind"] in LOCAL_KINDS:
        return f"~{file['pages']:,}"  # It has no page limit.
    estimate = f"~{file['estimated_pages']:,}, " if "estimated_pages" in file else ""
    return f"{estimate}<= {file['pages']:,}"


def _total_label(files: Sequence[Mapping[str, Any]]) -> str:
    priced = sum("error" not in file for file in files)
    return f"{len(files)} documents" if priced == len(files) else f"{priced} of {len(files)} documents"


def quote_notes(quote: Mapping[str, Any]) -> Iterator[str]:
    """Yield the notes to print under a quote table."""
    is_paid = quote["mode"] != "mock"
    for file in quote["files"]:
        if file["reason"] and (is_paid or "error" in file):
            yield f"{printable(file['filename'])}: {file['reason']}"
        if "routing_note" in file:
            yield f"{printable(file['filename'])}: {file['routing_note']}"
    yield from _free_page_notes(quote)
    if any(file["pages_guessed"] for file in quote["files"]):
        yield "~ is an estimate and <= the page limit. The limit's price is reserved, but only parsed pages are billed."
    if not is_paid:
        yield "In local mode, documents are parsed locally at no cost. The prices shown are for LlamaParse."
        return
    yield from credit_notes(quote)
    if any("error" not in file for file in files_over_budget(quote)):
        yield from _over_budget_notes(quote)
    if quote["waiting"]:
        waiting = quote["waiting"]
        yield (
            "1 document is already waiting and goes first."
            if waiting == 1
            else f"{waiting} documents are already waiting and go first."
        )


def _over_budget_notes(quote: Mapping[str, Any]) -> Iterator[str]:
    """Explain what happens to documents that exceed the budget."""
    match quote["on_budget_exhausted"]:
        case "reject":
            yield "Documents that exceed the budget are rejected (PARSEGATE_ON_BUDGET_EXHAUSTED=reject)."
        case "mock":
            yield "Documents that exceed the budget are parsed locally (PARSEGATE_ON_BUDGET_EXHAUSTED=mock)."
        case _:
            starts = {file["starts_at"] for file in files_over_budget(quote)}
            if starts != {"never"}:
                yield "Documents that exceed the remaining budget wait until they fit."
            if "never" in starts:
                yield "Documents that can never fit the budget are rejected. Raise the budget or choose a cheaper tier."


def budget_tables(budgets: Sequence[Mapping[str, Any]]) -> Iterator[Table]:
    """Yield progressively narrower budget tables. Amounts are never truncated."""
    for dropped in (set(), {"forecast"}, {"forecast", "resets"}):
        headings = [heading for heading in _BUDGET_COLUMNS if heading not in dropped]
        table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
        for heading in headings:
            is_name = heading == "budget"
            right_aligned = heading in {"limit", "spent", "reserved", "remaining"}
            table.add_column(
                heading, justify="right" if right_aligned else "left", overflow="fold", no_wrap=not is_name
            )
        for budget in budgets:
            table.add_row(*(_budget_cell(budget, heading) for heading in headings))
        yield table


def _budget_cell(budget: Mapping[str, Any], heading: str) -> str:
    """Format a cell. ``each-user`` has a limit, but its users' own rows have the spending."""
    if budget["budget"].startswith("each-user/") and heading in {"spent", "reserved", "remaining", "forecast"}:
        return "-"
    return _BUDGET_COLUMNS[heading](budget)


def budget_notes(response: Mapping[str, Any]) -> Iterator[str]:
    """Yield the notes to print under a budget table."""
    # The note says why the global daily budget is not listed: it is not set, or the token is private.
    if all(budget["budget"] != str(GLOBAL_DAY) for budget in response["budgets"]):
        yield str(response["note"])
    for budget in response["budgets"]:
        if budget.get("users") and budget["users"]["active"]:
            yield _describe_users(budget, response["budgets"])
        if budget.get("inherited"):
            continue
        if budget["note"]:
            yield f"{printable(budget['budget'])}: {budget['note']}"
        if budget["extra_until"]:
            extra, until = _format_amount(budget, "extra"), _format_time(budget["extra_until"])
            yield f"{printable(budget['budget'])}: Increased by {extra} until {until}."
        exhausted_at = budget["forecast"]["reaches_limit_at"]
        if exhausted_at and not budget["note"]:
            name, when = printable(budget["budget"]), _format_time(exhausted_at)
            yield f"{name}: At the current rate, the budget runs out around {when}."


def _describe_users(default: Mapping[str, Any], budgets: Sequence[Mapping[str, Any]]) -> str:
    """Say how many users have spent under ``each-user``, and how to see those who are not listed."""
    users, window = default["users"], default["window"]
    active = pluralize(users["active"], "user")
    note = f"{default['budget']}: Used by {active} so far, and used up by {users['exhausted']:,}."
    listed = sum(budget["inherited"] and budget["window"] == window for budget in budgets)
    return f"{note} To list them all, use 'parsegate budget show --all-users'." if listed < users["active"] else note


def usage_table(report: Mapping[str, Any]) -> str:
    """Lay out a row for each group of a usage report, and the total. Rich would take seconds for a long report."""
    groupings = report["by"].split(",")
    headings = [*groupings, "documents", "pages", "credits", "dollars"]
    if any(row.get("saved_credits") for row in (report, *report["rows"])):
        headings.append("credits saved")
    *dollars, total_dollars = format_dollar_column(row["usd"] for row in (*report["rows"], report))
    rows = []
    for row, usd in zip(report["rows"], dollars, strict=True):
        keys = row.get("keys") or {report["by"]: row["key"]}
        labels = [printable(_usage_label(row, grouping, keys[grouping])) for grouping in groupings]
        rows.append((*labels, *_usage_cells(row, usd)))
    total = ("total", *[""] * (len(groupings) - 1), *_usage_cells(report, total_dollars))
    widths = [max(cell_len(row[index]) for row in (headings, *rows, total)) for index in range(len(headings))]

    def line(cells: Sequence[str]) -> str:
        padded = []
        for index, (cell, width) in enumerate(zip(cells, widths, strict=False)):
            padding = " " * (width - cell_len(cell))
            padded.append(cell + padding if index < len(groupings) else padding + cell)
        return " " + "   ".join(padded)

    rule = " " + "-" * (len(line(headings)) - 1)
    return "\n".join(["", line(headings), rule, *map(line, rows), "", line(total), ""])


def _usage_label(row: Mapping[str, Any], grouping: str, key: str) -> str:
    if grouping == "user":
        return _user_label(row, key)
    if grouping == "provenance":
        return provenance_label(key)
    return key


def _user_label(row: Mapping[str, Any], user_id: str) -> str:
    """Name a user. The id stays, because names are neither unique nor verified, and a budget is set by the id."""
    if user_id == str(NO_USER):
        return "(no user)"
    if "user_name" in row:
        return f"{short_name(row['user_name'])} ({user_id})"
    return user_id


def _usage_cells(row: Mapping[str, Any], dollars: str) -> tuple[str, ...]:
    amounts = _format_number(row["credits"]), dollars, _format_number(row.get("saved_credits", 0))
    return f"{row['documents']:,}", f"{row['pages']:,}", *amounts


def _table(columns: Mapping[str, Any]) -> Table:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    for heading, justify in columns.items():
        table.add_column(heading, justify=justify)
    return table


def _cell(text: object) -> str:
    """Make untrusted text safe for a table cell, where Rich reads brackets as markup."""
    return escape(printable(text))


def _format_number(amount: float) -> str:
    return f"{amount:,.3f}".rstrip("0").rstrip(".")


def _format_limit(budget: Mapping[str, Any]) -> str:
    if budget["limit_usd"] == "unlimited":
        return "unlimited"
    extra = f" + {_format_amount(budget, 'extra')}" if budget["extra_usd"] else ""
    origin = " (default)" if budget.get("inherited") else ""
    return _format_amount(budget, "limit") + extra + origin


def _format_amount(budget: Mapping[str, Any], name: str) -> str:
    """Format one of a budget's amounts in the unit of its limit."""
    return (
        _format_credits(budget[f"{name}_credits"])
        if budget.get("unit") == "credits"
        else format_dollars(budget[f"{name}_usd"])
    )


def _format_expected(budget: Mapping[str, Any], usd: float) -> str:
    """Format a forecast, which the API gives only in dollars, in the unit of the budget's limit."""
    if budget.get("unit") == "credits" and budget["limit_usd"]:
        return _format_credits(round(usd * budget["limit_credits"] / budget["limit_usd"], 1))
    return format_usd_estimate(Decimal(str(usd)))


def _format_credits(amount: float) -> str:
    return "1 credit" if amount == 1 else f"{_format_number(amount)} credits"


def _format_start(quote: Mapping[str, Any], entry: Mapping[str, Any]) -> str:
    """Format when one file, or the whole quote, could start. Local parsing needs no budget."""
    if entry["fits"] or quote["mode"] == "mock":
        return "now"
    return "never" if entry["starts_at"] == "never" else _format_time(entry["starts_at"])


def _format_forecast(budget: Mapping[str, Any]) -> str:
    expected, low, high = (
        _format_expected(budget, budget["forecast"][f"{name}_usd"]) for name in ("expected", "low", "high")
    )
    return f"{expected} ({low} to {high})"


def _format_time(text: str) -> str:
    return f"{text[:10]} {text[11:16]} UTC"


_BUDGET_COLUMNS: Final[Mapping[str, Callable[[Mapping[str, Any]], str]]] = {
    "budget": lambda budget: _cell(budget["budget"]),
    "limit": _format_limit,
    "spent": lambda budget: _format_amount(budget, "spent"),
    "reserved": lambda budget: _format_amount(budget, "reserved"),
    "remaining": lambda budget: "-" if budget["free_usd"] is None else _format_amount(budget, "free"),
    "resets": lambda budget: _format_time(budget["window"]["ends_at"]),
    "forecast": _format_forecast,
}
