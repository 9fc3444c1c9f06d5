"""``parsegate limits``: show and set the rate limits for provider calls."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import click
lazy from rich import box
lazy from rich.table import Table

from parsegate.cli.commands.parameters import Choice
from parsegate.cli.connection import call_once
from parsegate.cli.data_choice import reads_data
from parsegate.cli.output import json_option, print_result
from parsegate.cli.tables import format_time, print_rows, print_table

LIMIT_NAMES: Final = ("parse", "upload", "read", "hourly", "in_flight")


@click.group()
def limits() -> None:
    """Show or set the rate limits for provider calls.

    Example: parsegate limits show
    """


@limits.command("show")
@click.option("--waiting", type=click.IntRange(0, 1000), default=20, show_default=True, help="Maximum jobs listed.")
@json_option
@reads_data
def show_limits(waiting: int, as_json: bool) -> None:
    """Show the effective rate limits and why jobs are waiting.

    Example: parsegate limits show
    """
    response = call_once("GET", "/v1/limits", params={"waiting": waiting})
    print_result(response, _print_limits, as_json=as_json)
    if not as_json and response["waiting"]:
        _print_waiting(response["waiting"])


@limits.command("set")
@click.argument("name", type=Choice(LIMIT_NAMES))
@click.argument("value")
@json_option
def set_limit(name: str, value: str, as_json: bool) -> None:
    """Change a rate limit on every process.

    VALUE is a rate (50/10, 10/s, 20/min), or several separated by commas. For in_flight it is a whole number. Use
    'none' to remove the hourly or in_flight limit, and 'default' to return to the setting. A change discards the
    rate learned from 429 responses.

    Example: parsegate limits set parse 10/2
    """
    print_result(call_once("PUT", "/v1/limits", json={name: value}), _print_limits, as_json=as_json)


def _print_waiting(jobs: Sequence[Mapping[str, Any]]) -> None:
    rows = [
        {
            "waiting job": job["job_id"],
            "waits for": job["cause"],
            "next attempt": "-" if job["at"] is None else format_time(job["at"]),
            "reason": job["why"],
        }
        for job in jobs
    ]
    print_rows(rows, wrap=["reason"])


def _print_limits(response: Mapping[str, Any]) -> None:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    for heading in ("limit", "effective", "source", "used", "in progress", "waiting"):
        table.add_column(heading, justify="right" if heading in {"used", "in progress", "waiting"} else "left")
    for limit in response["limits"]:
        origin = f"set by {limit['set_by']} (setting: {limit['configured']})" if limit["set_by"] else "setting"
        used = ", ".join(f"{window['calls']} of {window['window']}" for window in limit["used"])
        table.add_row(
            limit["name"], limit["in_force"], origin, used or "-", str(limit["under_way"]), str(limit["waiting"])
        )
    print_table(table)
    for limit in response["limits"]:
        click.echo(f"{limit['name']}: {limit['explanation']}")
