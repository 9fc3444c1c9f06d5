"""``parsegate jobs``: list, inspect, cancel, retry, delete and re-parse jobs."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import click

from domain.job.states import JobState
from domain.settings import read_settings
from parsegate.cli.commands.client import print_warnings
from parsegate.cli.commands.parameters import confirm
from parsegate.cli.formatting import format_dollars
from parsegate.cli.http_client import connect


@click.group()
def jobs() -> None:
    """List, inspect, cancel, retry and delete jobs.

    Example: parsegate jobs list --state failed
    """


@jobs.command("show")
@click.argument("job_id", type=click.UUID)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def show_job(job_id: object, as_json: bool) -> None:
    """Show a job and its history.

    Example: parsegate jobs show 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    with connect(read_settings()) as api:
        job = api.job(str(job_id))
    if as_json:
        click.echo(json.dumps(job, indent=2))
    else:
        _print_job(job)
    print_warnings([job])


@jobs.command("list")
@click.option(
    "--state",
    "states",
    multiple=True,
    type=click.Choice([state.value for state in JobState]),
    metavar="STATE",
    help="Filter by state, such as failed. Can be repeated.",
)
@click.option("--search", "-q", "text", default=None, help="Search by part of a file name or by a full id.")
@click.option("--tenant", default=None, help="Filter by tenant. An admin token sees all tenants.")
@click.option("--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="Maximum rows.")
@click.option("--cursor", default=None, help="Continue from a previous page.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def list_jobs(
    states: Sequence[str], text: str | None, tenant: str | None, limit: int, cursor: str | None, as_json: bool
) -> None:
    """List jobs, newest first.

    Example: parsegate jobs list --state failed --state rejected
    """
    params = {"state": ",".join(states) or None, "q": text, "tenant": tenant, "limit": str(limit), "cursor": cursor}
    with connect(read_settings()) as api:
        page = api.jobs({name: value for name, value in params.items() if value is not None})
    if as_json:
        click.echo(json.dumps(page, indent=2))
        return
    if not page["items"]:
        click.echo("No jobs found.")
        return
    from parsegate.cli.tables import format_time, print_rows

    rows = [
        {
            "job": job["job_id"],
            "state": job["state"],
            "provenance": job["provenance"] or "-",
            "credits": f"{job['credits']:g}",
            "submitted": format_time(job["created_at"]),
            "file": job["filename"],
        }
        for job in page["items"]
    ]
    print_rows(rows, wrap={"file"}, optional=["submitted", "provenance"])
    print_warnings(page["items"])
    if page["next_cursor"] is not None:
        click.echo(f"For the next page, add --cursor {page['next_cursor']}", err=True)


@jobs.command("cancel")
@click.argument("job_ids", nargs=-1, required=True, type=click.UUID)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def cancel_jobs(job_ids: Sequence[object], as_json: bool) -> None:
    """Cancel jobs, at the provider too.

    The provider may still bill for work that it has started.

    Example: parsegate jobs cancel 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    with connect(read_settings()) as api:
        _apply_to_each(job_ids, api.cancel, "", as_json)


@jobs.command("retry")
@click.argument("job_ids", nargs=-1, required=True, type=click.UUID)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def retry_jobs(job_ids: Sequence[object], as_json: bool) -> None:
    """Retry failed, rejected or cancelled jobs.

    Each retry is a new job, and its id is printed.

    Example: parsegate jobs retry 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    with connect(read_settings()) as api:
        _apply_to_each(job_ids, api.retry, "  retry of {}", as_json)


@jobs.command("delete")
@click.argument("job_ids", nargs=-1, required=True, type=click.UUID)
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def delete_jobs(job_ids: Sequence[object], yes: bool, as_json: bool) -> None:
    """Delete documents permanently, at the provider too.

    Removes each job's file, result and events, and cancels unfinished jobs. Deletion at the provider may finish later;
    check it with 'parsegate jobs erasure'.

    Example: parsegate jobs delete --yes 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    if not yes and not confirm(f"Delete {_pluralize(len(job_ids), 'document')} permanently?"):
        raise click.Abort
    with connect(read_settings()) as api:
        _show_erasures(job_ids, api.delete, as_json)


@jobs.command("erasure")
@click.argument("job_ids", nargs=-1, required=True, type=click.UUID)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def show_erasures(job_ids: Sequence[object], as_json: bool) -> None:
    """Show what a deletion removed, where and when.

    Example: parsegate jobs erasure 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    with connect(read_settings()) as api:
        _show_erasures(job_ids, api.erasure, as_json)


def _show_erasures(job_ids: Sequence[object], request: Callable[[str], dict[str, Any]], as_json: bool) -> None:
    erasures: list[dict[str, Any]] = []
    try:
        for job_id in job_ids:
            erasures.append(request(str(job_id)))
            if not as_json:
                _print_erasure(erasures[-1])
    finally:
        if as_json:
            click.echo(json.dumps(erasures, indent=2))


def _print_erasure(erasure: Mapping[str, Any]) -> None:
    from parsegate.cli.tables import format_time, printable

    click.echo(
        f"{erasure['job_id']}  deleted by {printable(erasure['asked_by'])} at {format_time(erasure['asked_at'])}"
    )
    for item in erasure["removed"]:
        location = printable(item["where"])
        click.echo(f"  {format_time(item['at'])}  {item['outcome']:<8}  {item['what'].replace('_', ' ')}  {location}")
    if erasure["finished_at"] is None:
        click.echo(f"  in progress: {printable(erasure['waits_for'] or 'deletion at the provider is pending')}")
    else:
        click.echo(f"  finished at {format_time(erasure['finished_at'])}")


def _apply_to_each(
    job_ids: Sequence[object], action: Callable[[str], dict[str, Any]], suffix: str, as_json: bool
) -> None:
    """Apply `action` to each job until one fails. Earlier results are still printed.

    Args:
        suffix: a format string appended to each line, filled with the id that was passed in.
    """
    changed: list[dict[str, Any]] = []
    try:
        for job_id in job_ids:
            changed.append(action(str(job_id)))
            if not as_json:
                click.echo(f"{changed[-1]['job_id']}  {changed[-1]['state']}{suffix.format(job_id)}")
    finally:
        if as_json:
            click.echo(json.dumps(changed, indent=2))


@jobs.command("redo")
@click.option(
    "--provenance", required=True, type=click.Choice(["mock"]), help="The provenance of the results to replace."
)
@click.option("--dry-run", is_flag=True, help="Show the cost without submitting.")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def redo_jobs(provenance: str, dry_run: bool, yes: bool, as_json: bool) -> None:
    """Re-parse fallback results with LlamaParse.

    Shows the maximum cost first. Once the new results are ready, the original jobs return them too.

    Example: parsegate jobs redo --provenance mock
    """
    with connect(read_settings()) as api:
        response = api.redo(dry_run=True)
        if not as_json:
            _print_redo(response)
        if not dry_run and response["documents"] and (yes or confirm("Submit these documents?")):
            response = api.redo(dry_run=False)
            if not as_json:
                click.echo(f"Submitted {_pluralize(len(response['jobs']), 'job')}.")
    if as_json:
        click.echo(json.dumps(response, indent=2))


def _pluralize(number: float, name: str) -> str:
    return f"{number:,} {name}" if number == 1 else f"{number:,} {name}s"


def _print_redo(response: Mapping[str, Any]) -> None:
    if not response["documents"]:
        click.echo("No fallback results to re-parse.")
        return
    fits = (
        "This fits today's budget." if response["fits"] else "This exceeds today's remaining budget, so some will wait."
    )
    more = " More results remain: run the command again afterwards." if response["more"] else ""
    click.echo(
        f"{_pluralize(response['documents'], 'document')}, {'at most ' if response['pages_guessed'] else ''}"
        f"{_pluralize(response['pages'], 'page')}: at most "
        f"{_pluralize(response['credits'], 'credit')} "
        f"({format_dollars(response['usd'])}). {fits}{more}"
    )


def _print_job(job: Mapping[str, Any]) -> None:
    from parsegate.cli.tables import printable

    width = max(len(name) for name in job)
    for name, value in job.items():
        if name not in ("history", "warnings"):
            click.echo(f"{name:<{width}}  {'' if value is None else printable(value)}".rstrip())
    click.echo("history")
    for step in job["history"]:
        subject = "job    " if step["attempt_id"] is None else "attempt"
        before = f"{step['before']} to " if step["before"] is not None and step["before"] != step["after"] else ""
        line = printable(f"{before}{step['after']}, by {step['who']}: {step['why']}")
        click.echo(f"  {step['at'][:19].replace('T', ' ')}  {subject}  {line}")
