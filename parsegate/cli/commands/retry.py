"""``parsegate jobs retry``: retry jobs by id, or every job in a state."""

import sys
from collections.abc import Mapping, Sequence
from typing import Any, Final

import click

from domain.money.pricing import TIERS
from domain.money.shared_purchases import mark_duplicates
from domain.money.upper_bounds import STOPS_AT_GUESS
from domain.settings import Mode, read_settings
from parsegate.cli.commands.parameters import Choice, confirm
from parsegate.cli.connection import call, connect
from parsegate.cli.formatting import format_dollars, pluralize
from parsegate.cli.job_ids import JOB_ID, resolve_job_ids
from parsegate.cli.local_memory.installation import hand_over_local_files
from parsegate.cli.local_mode import read_status, upload_local_option
from parsegate.cli.output import json_option, print_json
from parsegate.cli.tables import printable
from parsegate.cli.unknown_tenant import warn_if_unknown
from parsegate_client import Client, Conflict, InvalidRequest, NotFound, PermissionDenied

PAGE_SIZE: Final = 1000
REFUSALS: Final = (Conflict, InvalidRequest, NotFound, PermissionDenied)
"""Errors about one job. Any other error would also stop the next job."""

Json = Mapping[str, Any]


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
@click.option("--dry-run", is_flag=True, help="Show what would be uploaded, and the cost, without retrying.")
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
    if job_ids and (since is not None or tenant is not None):
        raise click.UsageError("--since and --tenant need --state.")
    if upload_local and not job_ids:
        raise click.UsageError("--upload-local needs job ids.")
    body = _request_body(tier, upload_local=upload_local)
    with connect() as client:
        read_status(client)
        if not dry_run:
            hand_over_local_files(client, read_settings())
        selected = resolve_job_ids(client, job_ids) if job_ids else _find_unretried(client, states, since, tenant)
        bodies: dict[str, Json] = dict.fromkeys(selected, body)
        is_all_accepted = True
        if states or dry_run:
            quotes, is_all_accepted = _quote_all(client, selected, body)
            _print_review(quotes)
            if dry_run:
                _print_ids(list(quotes), as_json)
                if job_ids and not is_all_accepted:
                    sys.exit(1)
                return
            _confirm_review(quotes, asks=not yes and sys.stdin.isatty())
            bodies = {job_id: _as_quoted(body, quote) for job_id, quote in quotes.items()}
        if not _retry_all(client, bodies, as_json) or not is_all_accepted:
            sys.exit(1)


def _request_body(tier: str | None, *, upload_local: bool) -> dict[str, Any]:
    body: dict[str, Any] = {} if tier is None else {"tier": tier}
    if upload_local:
        body["upload_local"] = True
    elif read_settings().names_local_mode:
        body["keep_local"] = True
    return body


def _find_unretried(client: Client, states: Sequence[str], since: str | None, tenant: str | None) -> list[str]:
    """Return the job ids, oldest first. The list is complete before any retry can join it."""
    jobs = client.jobs(state=states, latest=True, since=since, tenant=tenant, limit=PAGE_SIZE)
    job_ids = [job.job_id for job in jobs][::-1]
    if not job_ids:
        warn_if_unknown(client, tenant)
    return job_ids


def _quote_all(client: Client, job_ids: Sequence[str], body: Json) -> tuple[dict[str, Json], bool]:
    """Return the quote of each job that needs a retry, and whether none was refused. The others are reported."""
    quotes: dict[str, Json] = {}
    is_all_accepted = True
    for job_id in job_ids:
        try:
            quote = call(client, "POST", f"/v1/documents/{job_id}/quote-retry", json=body or None)
        except REFUSALS as error:
            click.echo(f"parsegate: {job_id}: {error}", err=True)
            is_all_accepted = False
            continue
        if quote["retried_as"] is None:
            quotes[job_id] = quote
        else:
            _report_repeat(job_id, quote["retried_as"])
    return quotes, is_all_accepted


def _print_ids(job_ids: Sequence[str], as_json: bool) -> None:
    if as_json:
        print_json(job_ids)
    elif job_ids:
        click.echo("\n".join(job_ids))


def _report_repeat(job_id: str, retry_id: str) -> None:
    click.echo(f"Job {job_id} was already retried, as job {retry_id}. Nothing was submitted for it.", err=True)


def _print_review(quotes: Mapping[str, Json]) -> None:
    uploads = {job_id: quote for job_id, quote in quotes.items() if quote["is_uploaded"]}
    if uploads:
        click.echo("To be uploaded to LlamaParse:", err=True)
    purchases = []
    for job_id, is_duplicate in mark_duplicates(uploads, lambda job_id: uploads[job_id]["purchase_key"]):
        quote = uploads[job_id]
        price = "a free duplicate" if is_duplicate else _describe_price(quote)
        click.echo(printable(f"  {quote['filename']} (job {job_id}, {price})"), err=True)
        purchases.append({**quote, "credits": 0, "usd": 0} if is_duplicate else quote)
    reused = sum(quote["is_reused"] for quote in quotes.values())
    click.echo(_describe_cost(len(quotes), purchases, reused), err=True)


def _confirm_review(quotes: Mapping[str, Json], *, asks: bool) -> None:
    if any(quote["is_guess"] for quote in quotes.values()):
        click.echo(STOPS_AT_GUESS, err=True)
    if quotes and asks and not confirm("Retry?"):
        raise click.Abort


def _describe_price(quote: Json) -> str:
    return "price not known" if quote["credits"] is None else pluralize(quote["credits"], "credit")


def _describe_cost(jobs: int, uploads: Sequence[Json], reused: int) -> str:
    if not jobs:
        return "No jobs to retry."
    sentences = [f"{pluralize(jobs, 'job')} to retry."]
    if reused:
        sentences.append(f"{pluralize(reused, 'document')} will reuse pages that are already paid for, at no cost.")
    if local := jobs - len(uploads) - reused:
        sentences.append(f"{pluralize(local, 'document')} will be parsed locally, for free.")
    if not uploads:
        return " ".join([*sentences, "Nothing will be uploaded."])
    priced = [quote for quote in uploads if quote["credits"] is not None]
    if priced:
        credits = round(sum(quote["credits"] for quote in priced), 3)
        dollars = format_dollars(sum(quote["usd"] for quote in priced))
        sentences.append(f"This may cost about {pluralize(credits, 'credit')} ({dollars}).")
    if unpriced := len(uploads) - len(priced):
        sentences.append(f"The cost of {pluralize(unpriced, 'unpriced job')} is not known yet.")
    notes = dict.fromkeys(note for quote in uploads for note in quote["price_notes"])
    fallback_notes = dict.fromkeys(filter(None, (quote["fallback_note"] for quote in uploads)))
    return " ".join([*sentences, *notes, "Budgets apply.", *fallback_notes])


def _as_quoted(body: Json, quote: Json) -> Json:
    """A retry that was shown as local must not upload if the mode changes meanwhile, and a guess must hold."""
    if quote["mode"] == Mode.LOCAL:
        return {**body, "only_if_local": True}
    if quote["is_guess"]:
        return {**body, "quoted_credits": quote["credits"]}
    return body


def _retry_all(client: Client, bodies: Mapping[str, Json], as_json: bool) -> bool:
    """Retry every job that can be retried. `bodies` has each job's request. Return False if any was refused."""
    created: list[dict[str, Any]] = []
    try:
        for job_id, body in bodies.items():
            try:
                retry = call(client, "POST", f"/v1/documents/{job_id}/retry", json=body or None)
            except REFUSALS as error:
                click.echo(f"parsegate: {job_id}: {error}", err=True)
                continue
            created.append(retry)
            if retry.get("is_repeat"):
                _report_repeat(job_id, retry["job_id"])
            if not as_json:
                click.echo(f"{retry['job_id']}  {retry['state']}  retry of {job_id}")
    finally:
        if as_json:
            print_json(created)
    kept = sum(job.get("is_kept_local", False) for job in created if not job.get("is_repeat"))
    if kept and not as_json:
        click.echo(
            f"{pluralize(kept, 'job')} will be parsed locally, because local mode was chosen or the file has the tag "
            "local-only. To buy a document without that tag, run 'parsegate jobs retry JOB_ID --upload-local' once its "
            "job has ended.",
            err=True,
        )
    return len(created) == len(bodies)
