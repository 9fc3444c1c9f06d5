"""Tables about money, for people."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from rich import box
from rich.markup import escape
from rich.table import Table

from parsegate.cli.formatting import dollars
from parsegate.cli.tables import plain


def quote_table(said: Mapping[str, Any]) -> Table:
    """A quote as the HTTP interface gives it: a row for each file, and the totals."""
    files = said["files"]
    table = _table({"document": "left", "pages": "right", "tier": "left", "credits": "right", "dollars": "right"})
    table.add_column("starts")
    for file in files:
        if "error" in file:
            table.add_row(_cell(file["filename"]), "-", file["tier"], "-", "-", "not priced")
            continue
        table.add_row(
            _cell(file["filename"]),
            _pages(file),
            file["tier"],
            _number(file["credits"]),
            dollars(file["usd"]),
            _starts(said, file),
        )
    if len(files) > 1:
        table.add_section()
        table.add_row(
            _total_label(files),
            f"{said['pages']:,}",
            "",
            _number(said["credits"]),
            dollars(said["usd"]),
            _starts(said, said),
        )
    return table


def _pages(file: Mapping[str, Any]) -> str:
    if not file["pages_guessed"]:
        return f"{file['pages']:,}"
    estimate = f"~{file['estimated_pages']:,}, " if "estimated_pages" in file else ""
    return f"{estimate}<= {file['pages']:,}"


def _total_label(files: Sequence[Mapping[str, Any]]) -> str:
    priced = sum("error" not in file for file in files)
    return f"{len(files)} documents" if priced == len(files) else f"{priced} of {len(files)} documents"


def quote_notes(said: Mapping[str, Any]) -> Iterator[str]:
    """What a person should know beside the table, a line each."""
    is_paid = said["mode"] != "mock"
    for file in said["files"]:
        if file["reason"] and (is_paid or "error" in file):
            yield f"{plain(file['filename'])}: {file['reason']}"
    if any(file["pages_guessed"] for file in said["files"]):
        yield "~ is an estimate and <= the page limit. The limit's price is reserved, but only parsed pages are billed."
    if any("sheets" in file for file in said["files"]):
        yield "Spreadsheets are priced by sheets and cells at an assumed rate. A page limit may not cap their bill."
    if not is_paid:
        yield "In mock mode, documents are parsed locally at no cost. The prices shown are for LlamaParse."
        return
    if not said["fits"] and said["pages"]:
        yield from _what_becomes(said)
    if said["waiting"]:
        waiting = said["waiting"]
        yield (
            "1 document is already waiting and goes first."
            if waiting == 1
            else f"{waiting} documents are already waiting and go first."
        )


def _what_becomes(said: Mapping[str, Any]) -> Iterator[str]:
    """What is done with documents that do not fit."""
    match said["on_budget_exhausted"]:
        case "reject":
            yield "Documents that exceed the budget are rejected (PARSEGATE_ON_BUDGET_EXHAUSTED=reject)."
        case "mock":
            yield "Documents that exceed the budget are parsed locally (PARSEGATE_ON_BUDGET_EXHAUSTED=mock)."
        case _:
            starts = {file["starts_at"] for file in said["files"] if not file["fits"]}
            if starts != {"never"}:
                yield "Documents that exceed the remaining budget wait until they fit."
            if "never" in starts:
                yield "Documents that can never fit the budget are rejected. Raise the budget or choose a cheaper tier."


def budget_tables(budgets: Sequence[Mapping[str, Any]]) -> Iterator[Table]:
    """Budgets as the HTTP interface gives them, a row each; ever narrower, and no amount is ever cut."""
    for dropped in (set(), {"forecast"}, {"forecast", "resets"}):
        headings = [heading for heading in _BUDGET if heading not in dropped]
        table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
        for heading in headings:
            is_name = heading == "budget"
            right = heading in {"limit", "spent", "reserved", "remaining"}
            table.add_column(heading, justify="right" if right else "left", overflow="fold", no_wrap=not is_name)
        for budget in budgets:
            table.add_row(*(_BUDGET[heading](budget) for heading in headings))
        yield table


def budget_notes(said: Mapping[str, Any]) -> Iterator[str]:
    """What a person should know beside the table, a line each."""
    if said["daily_limit_usd"] is None:
        yield str(said["note"])
    for budget in said["budgets"]:
        if budget["note"]:
            yield f"{plain(budget['budget'])}: {budget['note']}"
        if budget["extra_until"]:
            extra, until = _converted(budget, budget["extra_usd"]), _time(budget["extra_until"])
            yield f"{plain(budget['budget'])}: Increased by {extra} until {until}."
        reached = budget["forecast"]["reaches_limit_at"]
        if reached and not budget["note"]:
            yield f"{plain(budget['budget'])}: At the current rate, the budget runs out around {_time(reached)}."


def usage_table(said: Mapping[str, Any]) -> Table:
    """A usage report as the HTTP interface gives it: a row for each key, and the total."""
    table = _table({said["by"]: "left", "documents": "right", "pages": "right", "credits": "right", "dollars": "right"})
    for row in said["rows"]:
        table.add_row(_cell(row["key"]), *_sums(row))
    table.add_section()
    table.add_row("total", *_sums(said))
    return table


def _sums(row: Mapping[str, Any]) -> tuple[str, ...]:
    return f"{row['documents']:,}", f"{row['pages']:,}", _number(row["credits"]), dollars(row["usd"])


def _table(columns: Mapping[str, Any]) -> Table:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    for heading, justify in columns.items():
        table.add_column(heading, justify=justify)
    return table


def _cell(text: object) -> str:
    """The same in a table, where brackets would be markup."""
    return escape(plain(text))


def _number(amount: float) -> str:
    return f"{amount:,.3f}".rstrip("0").rstrip(".")


def _limit(budget: Mapping[str, Any]) -> str:
    if budget["limit_usd"] == "unlimited":
        return "unlimited"
    extra = f" + {_converted(budget, budget['extra_usd'])}" if budget["extra_usd"] else ""
    return _amount(budget, "limit") + extra


def _amount(budget: Mapping[str, Any], name: str) -> str:
    """One of a budget's amounts, in the unit of its limit."""
    return _credits(budget[f"{name}_credits"]) if budget.get("unit") == "credits" else dollars(budget[f"{name}_usd"])


def _converted(budget: Mapping[str, Any], usd: float) -> str:
    """An amount that the API gives in dollars only, in the unit of a budget's limit."""
    if budget.get("unit") == "credits" and budget["limit_usd"]:
        return _credits(round(usd * budget["limit_credits"] / budget["limit_usd"], 1))
    return dollars(usd)


def _credits(amount: float) -> str:
    return "1 credit" if amount == 1 else f"{_number(amount)} credits"


def _starts(quote: Mapping[str, Any], said: Mapping[str, Any]) -> str:
    """When a part of a quote, or all of it, could start. What is parsed here needs no budget."""
    if said["fits"] or quote["mode"] == "mock":
        return "now"
    return "never" if said["starts_at"] == "never" else _time(said["starts_at"])


def _forecast(budget: Mapping[str, Any]) -> str:
    expected, low, high = (
        _converted(budget, budget["forecast"][f"{name}_usd"]) for name in ("expected", "low", "high")
    )
    return f"{expected} ({low} to {high})"


def _time(text: str) -> str:
    return f"{text[:10]} {text[11:16]} UTC"


_BUDGET: Final[Mapping[str, Callable[[Mapping[str, Any]], str]]] = {
    "budget": lambda budget: _cell(budget["budget"]),
    "limit": _limit,
    "spent": lambda budget: _amount(budget, "spent"),
    "reserved": lambda budget: _amount(budget, "reserved"),
    "remaining": lambda budget: "-" if budget["free_usd"] is None else _amount(budget, "free"),
    "resets": lambda budget: _time(budget["window"]["ends_at"]),
    "forecast": _forecast,
}
