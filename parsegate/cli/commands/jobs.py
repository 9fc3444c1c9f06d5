"""Commands about jobs: list, look at, stop, order again."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import click

from domain.job.states import JobState
from domain.settings import read_settings
from parsegate.cli.commands.client import print_warnings
from parsegate.cli.commands.parameters import is_agreed
from parsegate.cli.formatting import dollars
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
    said = {"state": ",".join(states) or None, "q": text, "tenant": tenant, "limit": str(limit), "cursor": cursor}
    with connect(read_settings()) as api:
        page = api.jobs({name: value for name, value in said.items() if value is not None})
    if as_json:
        click.echo(json.dumps(page, indent=2))
        return
    if not page["items"]:
        click.echo("No jobs found.")
        return
    from parsegate.cli.tables import print_rows, time_words

    rows = [
        {
            "job": job["job_id"],
            "state": job["state"],
            "provenance": job["provenance"] or "-",
            "credits": f"{job['credits']:g}",
            "submitted": time_words(job["created_at"]),
            "file": job["filename"],
        }
        for job in page["items"]
    ]
    print_rows(rows, folds={"file"}, drops=["submitted", "provenance"])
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
        _change(job_ids, api.cancel, "", as_json)


@jobs.command("retry")
@click.argument("job_ids", nargs=-1, required=True, type=click.UUID)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def retry_jobs(job_ids: Sequence[object], as_json: bool) -> None:
    """Retry failed, rejected or cancelled jobs.

    Each retry is a new job, and its id is printed.

    Example: parsegate jobs retry 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    with connect(read_settings()) as api:
        _change(job_ids, api.retry, "  retry of {}", as_json)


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
    if not yes and not is_agreed(f"Delete {_counted(len(job_ids), 'document')} permanently?"):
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


def _show_erasures(job_ids: Sequence[object], ask: Callable[[str], dict[str, Any]], as_json: bool) -> None:
    told: list[dict[str, Any]] = []
    try:
        for job_id in job_ids:
            told.append(ask(str(job_id)))
            if not as_json:
                _print_erasure(told[-1])
    finally:
        if as_json:
            click.echo(json.dumps(told, indent=2))


def _print_erasure(said: Mapping[str, Any]) -> None:
    from parsegate.cli.tables import plain, time_words

    click.echo(f"{said['job_id']}  deleted by {plain(said['asked_by'])} at {time_words(said['asked_at'])}")
    for thing in said["removed"]:
        where = plain(thing["where"])
        click.echo(f"  {time_words(thing['at'])}  {thing['outcome']:<8}  {thing['what'].replace('_', ' ')}  {where}")
    if said["finished_at"] is None:
        click.echo(f"  in progress: {plain(said['waits_for'] or 'deletion at the provider is pending')}")
    else:
        click.echo(f"  finished at {time_words(said['finished_at'])}")


def _change(job_ids: Sequence[object], change: Callable[[str], dict[str, Any]], more: str, as_json: bool) -> None:
    """Change one job after the other, up to the first that is refused; those before it are told.

    Args:
        more: what a line says besides, of the job that was named.
    """
    changed: list[dict[str, Any]] = []
    try:
        for job_id in job_ids:
            changed.append(change(str(job_id)))
            if not as_json:
                click.echo(f"{changed[-1]['job_id']}  {changed[-1]['state']}{more.format(job_id)}")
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
        said = api.redo(dry_run=True)
        if not as_json:
            _print_redo(said)
        if not dry_run and said["documents"] and (yes or is_agreed("Submit these documents?")):
            said = api.redo(dry_run=False)
            if not as_json:
                click.echo(f"Submitted {_counted(len(said['jobs']), 'job')}.")
    if as_json:
        click.echo(json.dumps(said, indent=2))


def _counted(number: float, name: str) -> str:
    return f"{number:,} {name}" if number == 1 else f"{number:,} {name}s"


def _print_redo(said: Mapping[str, Any]) -> None:
    if not said["documents"]:
        click.echo("No fallback results to re-parse.")
        return
    fits = "This fits today's budget." if said["fits"] else "This exceeds today's remaining budget, so some will wait."
    more = " More results remain: run the command again afterwards." if said["more"] else ""
    click.echo(
        f"{_counted(said['documents'], 'document')}, {'at most ' if said['pages_guessed'] else ''}"
        f"{_counted(said['pages'], 'page')}: at most "
        f"{_counted(said['credits'], 'credit')} "
        f"({dollars(said['usd'])}). {fits}{more}"
    )


def _print_job(job: Mapping[str, Any]) -> None:
    from parsegate.cli.tables import plain

    width = max(len(name) for name in job)
    for name, value in job.items():
        if name not in ("history", "warnings"):
            click.echo(f"{name:<{width}}  {'' if value is None else plain(value)}".rstrip())
    click.echo("history")
    for step in job["history"]:
        what = "job    " if step["attempt_id"] is None else "attempt"
        before = f"{step['before']} to " if step["before"] is not None and step["before"] != step["after"] else ""
        said = plain(f"{before}{step['after']}, by {step['who']}: {step['why']}")
        click.echo(f"  {step['at'][:19].replace('T', ' ')}  {what}  {said}")
