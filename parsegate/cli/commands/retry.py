"""``parsegate jobs retry``: retry jobs by id, or every job in a state."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from typing import Any, Final

import click

from domain.money.pricing import TIERS
from domain.settings import read_settings
from parsegate.cli.commands.parameters import Choice, confirm
from parsegate.cli.connection import call, connect
from parsegate.cli.formatting import format_dollars, pluralize
from parsegate.cli.job_ids import JOB_ID, resolve_job_ids
from parsegate.cli.local_mode import read_status, upload_local_option
from parsegate.cli.output import json_option, print_json
from parsegate_client import Client, Conflict, InvalidRequest, NotFound, PermissionDenied

PAGE_SIZE: Final = 1000
REFUSALS: Final = (Conflict, InvalidRequest, NotFound, PermissionDenied)
"""Errors about one job. Any other error would also stop the next job."""


@click.command("retry")
@click.argument("job_ids", nargs=-1, type=JOB_ID)
@click.option(
    "--state",
    "states",
    multiple=True,
    type=Choice(["failed", "rejected", "cancelled"]),
    help="Retry every job in this state that has not been retried. Can be repeated.",
)
@click.option("--since", metavar="TIME", help="With --state: only jobs submitted since an age (7d), a date or a time.")
@click.option("--tenant", help="With --state: only this tenant's jobs. An admin token retries all tenants' jobs.")
@click.option("--tier", type=Choice(list(TIERS)), help="Parse on this tier instead of the job's own.")
@upload_local_option
@click.option("--dry-run", is_flag=True, help="With --state: show the cost without retrying.")
@click.option("--yes", is_flag=True, help="Skip the confirmation that --state asks for on a terminal.")
@json_option
def retry_jobs(
    job_ids: Sequence[str],
    states: Sequence[str],
    since: str | None,
    tenant: str | None,
    tier: str | None,
    upload_local: bool,
    dry_run: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Retry failed, rejected or cancelled jobs, or complete or renew a result.

    Each retry is a new job, and its id is printed. It keeps the paid pages, and pays for those that the document lacks.
    A job that cannot be retried is reported, the others continue, and the exit status is 1.

    A document for which local mode was chosen stays local, unless you name its job and add --upload-local. A result
    of an earlier local parser is parsed again. That is billed for a fallback, and if routing no longer keeps a page.

    Example: parsegate jobs retry --state failed --since 7d
    """
    if bool(job_ids) == bool(states):
        raise click.UsageError("Give either job ids or --state.")
    if job_ids and (since is not None or tenant is not None or dry_run):
        raise click.UsageError("--since, --tenant and --dry-run need --state.")
    if upload_local and not job_ids:
        raise click.UsageError("--upload-local needs job ids.")
    body = _request_body(tier, upload_local=upload_local)
    with connect() as client:
        read_status(client)
        if job_ids:
            selected = resolve_job_ids(client, job_ids)
        else:
            estimates = _find_unretried(client, states, since, tenant, tier, is_local="keep_local" in body)
            click.echo(_describe_cost(client, list(estimates.values())), err=True)
            selected = list(estimates)
            if dry_run:
                if as_json:
                    print_json(selected)
                elif selected:
                    click.echo("\n".join(selected))
                return
            if selected and not yes and sys.stdin.isatty() and not confirm("Retry?"):
                raise click.Abort
        if not _retry_all(client, selected, body, as_json):
            sys.exit(1)


def _request_body(tier: str | None, *, upload_local: bool) -> dict[str, Any]:
    body: dict[str, Any] = {} if tier is None else {"tier": tier}
    if upload_local:
        body["upload_local"] = True
    elif read_settings().names_local_mode:
        body["keep_local"] = True
    return body


def _find_unretried(
    client: Client, states: Sequence[str], since: str | None, tenant: str | None, tier: str | None, *, is_local: bool
) -> dict[str, float | None]:
    """Return the estimated credits by job id, oldest first. The list is complete before any retry can join it."""
    jobs = client.jobs(state=states, latest=True, since=since, tenant=tenant, limit=PAGE_SIZE)
    estimates = []
    for job in jobs:
        # The estimate of a job that runs in ranges is that of one range.
        is_known = not job.split and not job.remaining_pages and tier in (None, job.tier)
        estimate = job.estimate_credits if is_known else None
        estimates.append((job.job_id, 0.0 if is_local or job.is_kept_local else estimate))
    return dict(reversed(estimates))


def _describe_cost(client: Client, estimates: Sequence[float | None]) -> str:
    if not estimates:
        return "No jobs to retry."
    priced = [estimate for estimate in estimates if estimate is not None]
    sentences = [f"{pluralize(len(estimates), 'job')} to retry."]
    if priced:
        total, sample = round(sum(priced), 3), client.quote(pages=1)
        dollars = f" ({format_dollars(total * sample.usd / sample.credits)})" if sample.credits else ""
        sentences.append(f"This may cost about {pluralize(total, 'credit')}{dollars}.")
    if unpriced := len(estimates) - len(priced):
        sentences.append(f"The cost of {pluralize(unpriced, 'unpriced job')} is not known yet.")
    return " ".join([*sentences, "Budgets apply."])


def _retry_all(client: Client, job_ids: Sequence[str], body: Mapping[str, Any], as_json: bool) -> bool:
    """Retry every job that can be retried. Return False if any was refused."""
    created: list[dict[str, Any]] = []
    try:
        for job_id in job_ids:
            try:
                created.append(call(client, "POST", f"/v1/documents/{job_id}/retry", json=body or None))
            except REFUSALS as error:
                click.echo(f"parsegate: {job_id}: {error}", err=True)
                continue
            if not as_json:
                click.echo(f"{created[-1]['job_id']}  {created[-1]['state']}  retry of {job_id}")
    finally:
        if as_json:
            print_json(created)
    kept = sum(job.get("is_kept_local", False) for job in created)
    if kept and not as_json:
        click.echo(
            f"{pluralize(kept, 'job')} will be parsed locally, because local mode was chosen. To buy a document, run "
            "'parsegate jobs retry JOB_ID --upload-local' once its job has ended.",
            err=True,
        )
    return len(created) == len(job_ids)
