"""Terminal tables for quotes and usage."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rich import box
from rich.cells import cell_len
from rich.markup import escape
from rich.table import Table

from domain.ids import NO_USER
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.provenance_labels import provenance_label
from parsegate.cli.budget_time import format_budget_time
from parsegate.cli.formatting import (
    format_credit_amount,
    format_dollar_column,
    format_dollars,
    format_number,
    pluralize,
    short_name,
)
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
            format_number(file["credits"]),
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
            format_number(quote["credits"]),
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
        return f"{format_credit_amount(round(credits, 3))} ({dollars})"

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
    amounts = format_number(row["credits"]), dollars, format_number(row.get("saved_credits", 0))
    return f"{row['documents']:,}", f"{row['pages']:,}", *amounts


def _table(columns: Mapping[str, Any]) -> Table:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    for heading, justify in columns.items():
        table.add_column(heading, justify=justify)
    return table


def _cell(text: object) -> str:
    """Make untrusted text safe for a table cell, where Rich reads brackets as markup."""
    return escape(printable(text))


def _format_start(quote: Mapping[str, Any], entry: Mapping[str, Any]) -> str:
    """Format when one file, or the whole quote, could start. Local parsing needs no budget."""
    if entry["fits"] or quote["mode"] == "mock":
        return "now"
    return "never" if entry["starts_at"] == "never" else format_budget_time(entry["starts_at"])
