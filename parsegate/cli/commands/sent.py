"""``parsegate sent``: list the files that were uploaded to the provider."""

import csv
import io
import os
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Final

import click
lazy from rich.cells import cell_len, set_cell_size

from domain.ids import NO_USER
from domain.spreadsheet_cells import name_cell
from parsegate.cli.connection import call, connect
from parsegate.cli.data_choice import reads_money
from parsegate.cli.formatting import pluralize, short_name
from parsegate.cli.output import json_option, print_json
from parsegate.cli.tables import SHORT_ID_CHARS, format_time, printable
from parsegate.cli.unknown_tenant import warn_if_unknown
from parsegate_client import Client

SentFile = Mapping[str, Any]

CSV_COLUMNS: Final = (
    *("sent_at", "last_sent_at", "tenant", "user_id", "user_name", "token", "filename", "sha256", "job_id"),
    *("confirmed", "provider_copy", "simulated"),
)
SHORT_HASH_CHARS: Final = 12


@click.command("sent")
@click.option("--since", metavar="TIME", help="Start: an age (7d, 12h), a date, or a time.")
@click.option("--until", metavar="TIME", help="End: an age, a date (inclusive), or a time.")
@click.option("--tenant", help="Filter by tenant. An admin token sees all tenants.")
@click.option("--csv", "as_csv", is_flag=True, help="Print CSV.")
@json_option
@reads_money
def sent(since: str | None, until: str | None, tenant: str | None, as_csv: bool, as_json: bool) -> None:
    """List every file that was, or may have been, uploaded to LlamaParse, the latest first.

    A deleted document stays in the list, without its name. Dates are in the budget's time zone, and times are shown
    in UTC.

    Example: parsegate sent --tenant acme --since 30d --csv
    """
    if as_csv and as_json:
        raise click.UsageError("Use either --csv or --json.")
    with connect() as client:
        files = _fetch_all(client, {"since": since, "until": until, "tenant": tenant})
        is_unknown = not files and warn_if_unknown(client, tenant)
    if as_json:
        print_json({"items": files})
    elif as_csv:
        click.echo(_to_csv(files), nl=False)
    elif files:
        _print_table(files)
        click.echo(f"\n{_summary(files)}")
    elif not is_unknown:
        click.echo("No uploads found.")


def _fetch_all(client: Client, params: Mapping[str, Any]) -> list[SentFile]:
    files: list[SentFile] = []
    cursor = None
    while True:
        page = call(client, "GET", "/v1/sent", params={**params, "cursor": cursor})
        files += page["items"]
        cursor = page["next_cursor"]
        if cursor is None:
            return files


def _to_csv(files: Sequence[SentFile]) -> str:
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(CSV_COLUMNS)
    writer.writerows([_csv_cell(file[column]) for column in CSV_COLUMNS] for file in files)
    return text.getvalue()


def _csv_cell(value: str | bool | None) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return name_cell(value or "")


def _print_table(files: Sequence[SentFile]) -> None:
    """Print a line for each file. The list has no limit, and `rich` is too slow for thousands of rows."""
    # A script reads full ids and hashes from a pipe, unless it asked for a width.
    is_short = sys.stdout.isatty() or "COLUMNS" in os.environ
    rows = [_cells(file, is_short=is_short) for file in files]
    lines = [list(rows[0]), *(list(row.values()) for row in rows)]
    widths = [max(map(cell_len, column)) for column in zip(*lines, strict=True)]
    for *cells, filename in lines:
        click.echo("  ".join([*map(set_cell_size, cells, widths, strict=False), filename]))


def _cells(file: SentFile, *, is_short: bool) -> dict[str, str]:
    user = "-" if file["user_id"] == str(NO_USER) else file["user_name"] or file["user_id"]
    sha256 = file["sha256"] or "-"
    cells = {
        "time": format_time(file["sent_at"]) + ("" if file["confirmed"] else "?"),
        "tenant": file["tenant"],
        "user": short_name(user) if is_short else user,
        "token": file["token"] or "-",
        "sha256": sha256[:SHORT_HASH_CHARS] if is_short else sha256,
        "job": file["job_id"][:SHORT_ID_CHARS] if is_short else file["job_id"],
        "provider's copy": file["provider_copy"].replace("_", " "),
        "file": file["filename"] or "(deleted)",
    }
    return {heading: printable(text) for heading, text in cells.items()}


def _summary(files: Sequence[SentFile]) -> str:
    receiver = "the simulator" if files[0]["simulated"] else "LlamaParse"
    summary = f"{pluralize(len(files), 'upload')} to {receiver}."
    if unconfirmed := sum(not file["confirmed"] for file in files):
        summary += f" {unconfirmed:,} marked with ? began, but may not have arrived."
    return summary
