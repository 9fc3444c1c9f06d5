"""Terminal tables. A table that is too wide drops columns instead of truncating values."""

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, Final

from rich import box
from rich.console import Console
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

from domain.displayable import is_displayable
from domain.job.provenance_labels import provenance_label
from parsegate.cli.formatting import format_dollars, short_name

Job = Mapping[str, Any]

STATE_STYLES: Final = {"completed": "green", "failed": "red", "rejected": "red", "cancelled": "yellow"}
DEFAULT_WIDTH: Final = 160
"""Used when the output is not a terminal and `COLUMNS` is not set."""
SHORT_ID_CHARS: Final = 8


def print_job_list(jobs: Sequence[Job], *, with_tenant: bool = False) -> None:
    """Print jobs with their ids, and below them why each failed or waits. A narrow table abbreviates the ids."""
    console = _console()
    rows = [
        {
            "job": job["job_id"],
            "state": job["state"],
            "reason": job["reason"] or "-",
            "provenance": describe_provenance(job),
            "credits": f"{job['credits']:.15g}",
            "submitted": format_time(job["created_at"]),
            "tenant": short_name(job["tenant"]) if with_tenant else "-",
            "user": short_name(job.get("user_name") or "-"),
            "file": job["filename"],
        }
        for job in jobs
    ]
    unused = [heading for heading in ("reason", "tenant", "user") if all(row[heading] == "-" for row in rows)]
    headings = [heading for heading in rows[0] if heading not in unused]
    if not _fits(_rows_table(rows, headings, {"file"}), console):
        short_ids = [job["job_id"][:SHORT_ID_CHARS] for job in jobs]
        # A script reads full ids from a pipe, unless it asked for a width.
        if len(set(short_ids)) == len(jobs) and (console.is_terminal or "COLUMNS" in os.environ):
            rows = [row | {"job": short_id} for row, short_id in zip(rows, short_ids, strict=True)]
    shown = [{heading: row[heading] for heading in headings} for row in rows]
    print_rows(shown, wrap={"file"}, optional=["submitted", "provenance", "user"])
    for job in jobs:
        if job["state"] != "completed" and job["message"]:
            console.print(Text(printable(f"{job['job_id'][:SHORT_ID_CHARS]}: {job['message']}")), soft_wrap=True)


def print_jobs(jobs: Sequence[Job]) -> None:
    """Print jobs from the API as the widest table that fits the console, wrapping file names as a last resort."""
    choices = _column_choices(_COLUMNS, optional=("seconds", "tier", "dollars", "provenance", "credits"))
    print_widest(_job_table(jobs, headings) for headings in choices)


def job_notes(jobs: Sequence[Job]) -> Iterator[str]:
    """Yield a line for each result warning and for the reason why each job did not complete."""
    yield from job_warnings(jobs)
    for job in jobs:
        if job["state"] != "completed" and (job.get("message") or job.get("reason")):
            reason = f" ({job['reason']})" if job.get("reason") and job.get("message") else ""
            yield printable(f"{job['filename']}: {job.get('message') or job['reason']}{reason}")


def job_warnings(jobs: Sequence[Job]) -> Iterator[str]:
    """Yield a line for each result warning."""
    for job in jobs:
        for warning in job.get("warnings", ()):
            yield printable(f"warning: {job['filename']}: {warning}")


def print_table(table: Table) -> None:
    """Print a table on standard output."""
    _console().print(table)


def print_widest(tables: Iterable[Table]) -> None:
    """Print the first table that fits the console, or the last if none does."""
    console = _console()
    for table in tables:
        if _fits(table, console):
            break
    console.print(table)


def text_table(*headings: str) -> Table:
    """Create an empty table with these columns."""
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, padding=(0, 1, 0, 0))
    for heading in headings:
        table.add_column(heading, overflow="fold")
    return table


def print_rows(
    rows: Sequence[Mapping[str, object]], *, wrap: Collection[str] = (), optional: Sequence[str] = ()
) -> None:
    """Print rows as a table. Every row maps the same headings to its cells.

    Args:
        wrap: the columns that may wrap onto several lines.
        optional: the columns to drop, in this order, while the table is wider than the console.
    """
    print_widest(_rows_table(rows, headings, wrap) for headings in _column_choices(rows[0], optional))


def _column_choices(headings: Collection[str], optional: Sequence[str]) -> Iterator[list[str]]:
    """Yield all the headings, and then what remains as each optional one is dropped in turn."""
    for count in range(len(optional) + 1):
        yield [heading for heading in headings if heading not in optional[:count]]


def _fits(table: Table, console: Console) -> bool:
    return Measurement.get(console, console.options.update_width(10_000), table).maximum <= console.width


def _rows_table(rows: Sequence[Mapping[str, object]], headings: Sequence[str], wrap: Collection[str]) -> Table:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, padding=(0, 1, 0, 0))
    for heading in headings:
        table.add_column(heading, overflow="fold", no_wrap=heading not in wrap)
    for row in rows:
        table.add_row(*text_cells(*(row[heading] for heading in headings)))
    return table


def text_cells(*texts: object) -> tuple[Text, ...]:
    """Convert untrusted values to table cells."""
    return tuple(Text(printable(text)) for text in texts)


def printable(text: object) -> str:
    """Replace control characters in untrusted text, so that a terminal cannot interpret them."""
    return "".join(character if is_displayable(character) else "\ufffd" for character in str(text))


def _console() -> Console:
    console = Console()
    if not console.is_terminal and not os.environ.get("COLUMNS", "").isdigit():
        console = Console(width=DEFAULT_WIDTH)
    return console


def _job_table(jobs: Sequence[Job], headings: Sequence[str]) -> Table:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, padding=(0, 1, 0, 0))
    for heading in headings:
        right_aligned = heading in {"pages", "credits", "dollars", "seconds"}
        is_name = heading == "document"
        table.add_column(heading, justify="right" if right_aligned else "left", overflow="fold", no_wrap=not is_name)
    for job in jobs:
        table.add_row(*(_COLUMNS[heading](job) for heading in headings))
    return table


def describe_provenance(job: Job) -> str:
    """Say where a job's result came from, and whether that was in a trial."""
    label = provenance_label(
        job["provenance"] or "-",
        is_fallback=job.get("is_fallback"),
        is_encoded_text=bool(job.get("is_encoded_text")),
        is_non_document=bool(job.get("is_non_document")),
        has_long_sheet=bool(job.get("has_long_sheet")),
    )
    return f"{label} (simulated)" if job.get("simulated") else label


def _state_cell(job: Job) -> Text:
    return Text(str(job["state"]), STATE_STYLES.get(job["state"], "cyan"))


def _pages_cell(job: Job) -> Text:
    if job.get("parsed_pages") is not None:
        is_partial = job.get("remaining_pages") and job["pages"] and not job.get("pages_guessed")
        return Text(f"{job['parsed_pages']} of {job['pages']}" if is_partial else str(job["parsed_pages"]))
    if job["pages"] is None:
        return Text("-")
    return Text(f"<= {job['pages']}" if job.get("pages_guessed") else str(job["pages"]))


def _seconds_cell(job: Job) -> Text:
    if not job["finished_at"]:
        return Text("-")
    elapsed = datetime.fromisoformat(job["finished_at"]) - datetime.fromisoformat(job["created_at"])
    return Text(f"{elapsed.total_seconds():.1f}")


_COLUMNS: Final[Mapping[str, Callable[[Job], Text]]] = {
    "document": lambda job: Text(printable(job["filename"])),
    "pages": _pages_cell,
    "tier": lambda job: Text(printable(job["tier"])),
    "credits": lambda job: Text(f"{job['credits']:.15g}"),
    "dollars": lambda job: Text(format_dollars(job["usd"])),
    "state": _state_cell,
    "provenance": lambda job: Text(describe_provenance(job)),
    "seconds": _seconds_cell,
}


def format_time(text: str) -> str:
    """Format an RFC 3339 timestamp for display, to the second."""
    return f"{text[:10]} {text[11:19]}"
