"""``parsegate submit`` and ``parsegate mode``."""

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
from parsegate.cli.http_client import ApiClient, connect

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
    if page_ranges := {name: value for name, value in ranges.items() if value is not None}:
        fields["options"] = json.dumps({"page_ranges": page_ranges})
    if dry_run:
        show_quote(files, fields, as_json)
        return
    with connect(read_settings()) as api:
        jobs, failure = _submit_all(api, files, fields)
        if wait and failure is None:
            from parsegate.cli.watch import watch_jobs

            jobs = watch_jobs(api, jobs, [path.name for path in files], bar=not as_json)
    if as_json:
        click.echo(json.dumps(jobs, indent=2))
        print_warnings(jobs)
    else:
        if wait and failure is None:
            _print_table(jobs)
        for path, job in zip(files, jobs, strict=False):
            click.echo(f"{job['job_id']}  {job['state']}  {path}")
    if failure is not None:
        raise failure
    if wait and any(job["state"] != JobState.COMPLETED for job in jobs):
        sys.exit(1)


def _submit_all(
    api: ApiClient, files: Sequence[Path], fields: Mapping[str, str]
) -> tuple[list[dict[str, Any]], BaseException | None]:
    """Submit files in order until one fails. Return the jobs created and the error, if any."""
    jobs: list[dict[str, Any]] = []
    for path in files:
        try:
            jobs.append(_submit(api, path, fields))
        except (ParsegateError, KeyboardInterrupt) as error:
            return jobs, error
    return jobs, None


def _submit(api: ApiClient, path: Path, fields: Mapping[str, str]) -> dict[str, Any]:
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


def _print_mode(response: Mapping[str, Any], as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps(response))
        return
    click.echo(f"{response['mode']} ({response['source']})")
    for endpoint in response["endpoints"]:
        if endpoint["state"] != "closed":
            since, retry_at = _format_time(endpoint["since"]), _format_time(endpoint["next_try_at"])
            reason = sentence(endpoint["why"])
            click.echo(
                f"{endpoint['endpoint']}: circuit breaker open since {since}: {reason} Next attempt at {retry_at}."
            )
    if response["out_of_credits_until"] is not None:
        until = _format_time(response["out_of_credits_until"])
        click.echo(f"The provider account is out of credits. Jobs are paused until {until}.")


def _format_time(text: str) -> str:
    return f"{text[:19].replace('T', ' ')} UTC"


def print_warnings(jobs: Sequence[Mapping[str, Any]]) -> None:
    """Print warnings about incomplete results on standard error."""
    if any(job.get("warnings") for job in jobs):
        from parsegate.cli.tables import job_warnings

        for line in job_warnings(jobs):
            click.echo(line, err=True)


def _print_table(jobs: Sequence[Mapping[str, Any]]) -> None:
    from parsegate.cli.tables import job_notes, print_jobs

    print_jobs(jobs)
    for line in job_notes(jobs):
        click.echo(line, err=True)
