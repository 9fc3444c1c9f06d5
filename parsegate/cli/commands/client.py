"""Commands that speak to a running Parsegate over HTTP."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import click

from domain.errors import CallRefused, OrderRefused, ParsegateError
from domain.job.states import JobState
from domain.money.pricing import TIERS
from domain.settings import read_settings
from parsegate.cli.commands.money import show_quote
from parsegate.cli.commands.parameters import DOCUMENT
from parsegate.cli.formatting import sentence
from parsegate.cli.http_client import Api, connect

MODES = ("real", "mock", "hybrid")


@click.command()
@click.argument("files", nargs=-1, required=True, type=DOCUMENT)
@click.option("--tier", default=None, type=click.Choice(list(TIERS)), help="The LlamaParse tier.")
@click.option(
    "--mode",
    default=None,
    type=click.Choice(MODES),
    help="Override the current mode for these documents. Requires an admin token.",
)
@click.option("--max-pages", type=click.IntRange(min=1), help="The page limit. Raise it if a result was truncated.")
@click.option("--target-pages", metavar="PAGES", help="Parse only these pages, counted from 1, such as 2,5-7.")
@click.option("--wait", is_flag=True, help="Wait for the jobs to finish. Exit with status 1 unless all complete.")
@click.option("--dry-run", is_flag=True, help="Show the cost without submitting.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def submit(
    files: Sequence[Path],
    tier: str | None,
    mode: str | None,
    max_pages: int | None,
    target_pages: str | None,
    wait: bool,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Submit documents for parsing.

    Example: parsegate submit policy.pdf --tier agentic --wait
    """
    fields = {name: value for name, value in (("tier", tier), ("mode", mode)) if value is not None}
    ranges = {"max_pages": max_pages, "target_pages": target_pages}
    if given := {name: value for name, value in ranges.items() if value is not None}:
        fields["options"] = json.dumps({"page_ranges": given})
    if dry_run:
        show_quote(files, fields, as_json)
        return
    with connect(read_settings()) as api:
        jobs, trouble = _order(api, files, fields)
        if wait and trouble is None:
            from parsegate.cli.watch import follow

            jobs = follow(api, jobs, [path.name for path in files], bar=not as_json)
    if as_json:
        click.echo(json.dumps(jobs, indent=2))
        print_warnings(jobs)
    else:
        if wait and trouble is None:
            _print_table(jobs)
        for path, job in zip(files, jobs, strict=False):
            click.echo(f"{job['job_id']}  {job['state']}  {path}")
    if trouble is not None:
        raise trouble
    if wait and any(job["state"] != JobState.COMPLETED for job in jobs):
        sys.exit(1)


def _order(
    api: Api, files: Sequence[Path], fields: Mapping[str, str]
) -> tuple[list[dict[str, Any]], BaseException | None]:
    """Order one after the other, up to the first that is refused: the jobs so far, and what stopped it."""
    jobs: list[dict[str, Any]] = []
    for path in files:
        try:
            jobs.append(_submit(api, path, fields))
        except (ParsegateError, KeyboardInterrupt) as error:
            return jobs, error
    return jobs, None


def _submit(api: Api, path: Path, fields: Mapping[str, str]) -> dict[str, Any]:
    try:
        content = path.open("rb")
    except OSError as error:
        raise OrderRefused(f"Cannot read {path}: {error.strerror}.") from None
    with content:
        try:
            return api.submit(content, path.name, fields)
        except CallRefused as error:
            raise CallRefused(f"{path}: {error}", status=error.status) from None


@click.group()
def mode() -> None:
    """Show or set the mode: real, mock or hybrid.

    In real mode, LlamaParse parses documents. In mock mode, the local parser does, at no cost. Hybrid mode uses
    LlamaParse and falls back to the local parser during an outage.

    Example: parsegate mode set mock
    """


@mode.command("show")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def show_mode(as_json: bool) -> None:
    """Show the current mode and any open circuit breakers.

    Example: parsegate mode show
    """
    with connect(read_settings()) as api:
        _print_mode(api.mode(), as_json)


@mode.command("set")
@click.argument("name", type=click.Choice(MODES))
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def set_mode(name: str, as_json: bool) -> None:
    """Set the mode of every process.

    The change applies within a second. Switching to real or hybrid also retries the provider immediately, even if
    calls to it were paused.

    Example: parsegate mode set hybrid
    """
    with connect(read_settings()) as api:
        _print_mode(api.set_mode(name), as_json)


def _print_mode(said: Mapping[str, Any], as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps(said))
        return
    click.echo(f"{said['mode']} ({said['source']})")
    for endpoint in said["endpoints"]:
        if endpoint["state"] != "closed":
            since, again = _clock_time(endpoint["since"]), _clock_time(endpoint["next_try_at"])
            why = sentence(endpoint["why"])
            click.echo(f"{endpoint['endpoint']}: circuit breaker open since {since}: {why} Next attempt at {again}.")
    if said["out_of_credits_until"] is not None:
        until = _clock_time(said["out_of_credits_until"])
        click.echo(f"The provider account is out of credits. Jobs are paused until {until}.")


def _clock_time(text: str) -> str:
    return f"{text[:19].replace('T', ' ')} UTC"


def print_warnings(jobs: Sequence[Mapping[str, Any]]) -> None:
    """Say on standard error which results are incomplete."""
    if any(job.get("warnings") for job in jobs):
        from parsegate.cli.tables import job_warnings

        for line in job_warnings(jobs):
            click.echo(line, err=True)


def _print_table(found: Sequence[Mapping[str, Any]]) -> None:
    from parsegate.cli.tables import job_notes, print_jobs

    print_jobs(found)
    for line in job_notes(found):
        click.echo(line, err=True)
