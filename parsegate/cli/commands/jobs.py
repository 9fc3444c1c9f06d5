"""``parsegate jobs``: list, inspect, cancel, retry, delete and re-parse jobs."""

import math
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import click

from domain.job.local_only import has_local_only_tag
from domain.job.states import FINAL, JobState
from domain.settings import Mode, read_settings
from parsegate.cli.commands.client import print_outcomes, print_warnings
from parsegate.cli.commands.parameters import SECONDS, Choice, confirm
from parsegate.cli.commands.redo import redo_jobs
from parsegate.cli.commands.retry import retry_jobs
from parsegate.cli.connection import call, connect, is_server_down, is_server_running
from parsegate.cli.data_choice import reads_data
from parsegate.cli.deletion_targets import resolve_targets
from parsegate.cli.formatting import pluralize
from parsegate.cli.job_details import job_lines
from parsegate.cli.job_ids import JOB_ID, resolve_job_id, resolve_job_ids
from parsegate.cli.output import json_option, print_json, print_result
from parsegate.cli.parse.jobs.cancelling import cancel_if_unsent, describe_withdrawal, jobs_of_folder
from parsegate.cli.tables import format_time, print_job_list, printable
from parsegate.cli.unknown_tenant import warn_if_unknown
from parsegate.cli.watch import watch_jobs
from parsegate_client import Client, ConnectionFailed


@click.group()
def jobs() -> None:
    """List, show, wait for, cancel, retry and delete jobs.

    A job id may be abbreviated to its first four or more digits.

    Example: parsegate jobs list --state failed
    """


@jobs.command("show")
@click.argument("job_id", type=JOB_ID)
@json_option
@reads_data
def show_job(job_id: str, as_json: bool) -> None:
    """Show a job and its history. Empty fields are left out, except with --json.

    Example: parsegate jobs show 0b9f6c1e
    """
    with connect() as client:
        job = client.job(resolve_job_id(client, job_id)).raw
    print_result(job, _print_job, as_json=as_json)
    print_warnings([job])


@jobs.command("list")
@click.option(
    "--state",
    "states",
    multiple=True,
    type=Choice([state.value for state in JobState]),
    metavar="STATE",
    help="Filter by state, such as failed. Can be repeated.",
)
@click.option("--search", "-q", "text", default=None, help="Search by parts of a file name, or by a full id.")
@click.option("--tenant", default=None, help="Filter by tenant. An admin token sees all tenants.")
@click.option("--since", metavar="TIME", help="Only jobs submitted since an age (7d), a date or a time.")
@click.option("--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="Maximum rows.")
@click.option("--cursor", default=None, help="Continue from a previous page.")
@json_option
@reads_data
def list_jobs(
    states: Sequence[str],
    text: str | None,
    tenant: str | None,
    since: str | None,
    limit: int,
    cursor: str | None,
    as_json: bool,
) -> None:
    """List jobs, newest first, with the reason why each failed or is waiting.

    Example: parsegate jobs list --state failed --state rejected
    """
    params = {"state": ",".join(states) or None, "q": text, "tenant": tenant, "since": since}
    with connect() as client:
        page = call(client, "GET", "/v1/documents", params={**params, "limit": limit, "cursor": cursor})
        is_unknown = not page["items"] and warn_if_unknown(client, tenant)
        if as_json:
            print_json(page)
        elif not is_unknown:
            _print_job_page(page, with_tenant=tenant is None and _sees_several_tenants(client, page["items"]))


def _sees_several_tenants(client: Client, listed: Sequence[Mapping[str, Any]]) -> bool:
    """Whether the token reaches documents of several tenants, even if one tenant's jobs fill the page."""
    tenants = {job["tenant"] for job in listed}
    if len(tenants) == 1:
        storage = call(client, "GET", "/v1/storage")["items"]
        tenants |= {item["tenant"] for item in storage if item["used_bytes"]}
    return len(tenants) > 1


def _print_job_page(page: Mapping[str, Any], *, with_tenant: bool) -> None:
    if not page["items"]:
        click.echo("No jobs found.")
        return
    print_job_list(page["items"], with_tenant=with_tenant)
    print_warnings(page["items"])
    if page["next_cursor"] is not None:
        click.echo(f"For the next page, add --cursor {page['next_cursor']}", err=True)


@jobs.command("wait")
@click.argument("job_ids", nargs=-1, required=True, type=JOB_ID)
@click.option("--timeout", type=SECONDS, help="Stop waiting after this long: seconds, or a duration such as 10m.")
@json_option
def wait_for_jobs(job_ids: Sequence[str], timeout: float | None, as_json: bool) -> None:
    """Wait for jobs to finish. Exit with status 1 unless all complete.

    Example: parsegate jobs wait 0b9f6c1e --timeout 10m
    """
    with connect() as client:
        found = [client.job(job_id).raw for job_id in dict.fromkeys(resolve_job_ids(client, job_ids))]
        names, timeout_s = [job["filename"] for job in found], math.inf if timeout is None else timeout
        finished = watch_jobs(client, found, names, bar=not as_json, timeout_s=timeout_s)
    if as_json:
        print_json(finished)
        print_warnings(finished)
    else:
        print_outcomes(finished)
    if any(job["state"] != JobState.COMPLETED for job in finished):
        sys.exit(1)


_STOP_WITH_DATA_FOLDER: Final = (
    "A server also sends waiting jobs to LlamaParse. To stop one, first run 'parsegate jobs cancel --unsent ID' where "
    "the data is, which needs no server. Then start one with 'parsegate up'."
)
_STOP_WITH_URL: Final = (
    "A server also sends waiting jobs to LlamaParse. To stop one, first run 'parsegate jobs cancel --unsent ID' in the "
    "server's directory, with its settings and without PARSEGATE_URL, which needs no server. With RabbitMQ, you can "
    "instead start only 'parsegate gateway', while no worker runs, and repeat this command."
)


@contextmanager
def _advice_that_sends_nothing() -> Iterator[None]:
    """Replace the usual advice to start a server, which would upload the job that the user wants stopped."""
    try:
        yield
    except ConnectionFailed as error:
        if not is_server_down(error):
            raise
        advice = _STOP_WITH_DATA_FOLDER if read_settings().client_url is None else _STOP_WITH_URL
        raise click.ClickException(f"{error} {advice}") from error


_YEAR_S: Final = 365 * 24 * 60 * 60


def _is_local(client: Client, job: Mapping[str, Any]) -> bool:
    """Whether the local parser does all of a job: by its file, its tag, its own mode, or else the active mode."""
    has_local_kind = job.get("is_encoded_text") or job.get("is_non_document") or job.get("has_long_sheet")
    if has_local_kind or has_local_only_tag(job["tags"]):
        return True
    mode = job.get("mode") or call(client, "GET", "/v1/mode")["mode"]
    return Mode(mode) is Mode.LOCAL


def _describe_continuing(client: Client, job: Mapping[str, Any], *, has_server: bool) -> str:
    """Say that --unsent has left a job unfinished, how to stop it, and what may be billed even then."""
    job_id = job["job_id"]
    state = JobState(job["state"])
    cancel = f"run 'parsegate jobs cancel {job_id}'"
    if has_server:
        steps = cancel
    elif state in {JobState.SUBMITTING, JobState.IN_DOUBT}:
        # Once PARSEGATE_DOUBT_SECONDS have passed, a server that starts may send it before anyone can cancel it.
        steps = (
            f"start the server with PARSEGATE_DOUBT_SECONDS={_YEAR_S}, so that it does not send the job again. "
            f"Then {cancel}, and restart the server without that value"
        )
    else:
        steps = f"start the server and {cancel}"
    sentences = [f"Job {job_id} was not cancelled, and goes on. To stop it, {steps}."]
    was_sent = state is not JobState.INGESTING or job.get("uploaded", True)
    if state is not JobState.INGESTING:
        sentences.append("The provider may still bill for work that it has started.")
    elif was_sent:
        sentences.append("Pages that the provider has already parsed are billed even then.")
    if not has_server:
        if was_sent or not _is_local(client, job):
            sentences.append("A server that starts may buy the rest of this job before you can cancel it.")
        sentences.append("A server that starts also sends the other waiting jobs.")
    return " ".join(sentences)


@jobs.command("cancel")
@click.argument("job_ids", nargs=-1, type=JOB_ID)
@click.option(
    "--unsent",
    is_flag=True,
    help="Leave the jobs that the provider has. This needs no running server, unless PARSEGATE_URL is set.",
)
@click.option(
    "--folder",
    metavar="DIR",
    type=click.Path(path_type=Path),
    help="Cancel the jobs that only this output folder of 'parse' waits for. Implies --unsent.",
)
@json_option
@reads_data
def cancel_jobs(job_ids: Sequence[str], unsent: bool, folder: Path | None, as_json: bool) -> None:
    """Cancel jobs, at the provider too.

    The provider may still bill for work that it has started.

    Example: parsegate jobs cancel 0b9f6c1e
    """
    if bool(job_ids) == (folder is not None):
        raise click.UsageError("Give either job ids or --folder.")
    unsent = unsent or folder is not None
    cancel = cancel_if_unsent if unsent else Client.cancel
    cancelled: list[dict[str, Any]] = []
    # Only a running server can stop a job at the provider. Without settings, `connect` may serve the stored data.
    with _advice_that_sends_nothing(), connect(None if unsent else read_settings()) as client:
        try:
            for job_id in resolve_job_ids(client, job_ids) if folder is None else jobs_of_folder(client, folder):
                job = cancel(client, job_id)
                cancelled.append(job.raw)
                if not as_json:
                    click.echo(f"{job_id}  {job.state}")
                    if unsent and (note := describe_withdrawal(client, job)):
                        click.echo(printable(note), err=True)
                if JobState(job.state) not in FINAL:
                    has_server = is_server_running(read_settings())
                    click.echo(_describe_continuing(client, job.raw, has_server=has_server), err=True)
        finally:
            if as_json:
                print_json(cancelled)


jobs.add_command(retry_jobs)
jobs.add_command(redo_jobs)


@jobs.command("delete")
@click.argument("ids", nargs=-1, required=True)
@click.option("--tenant", default=None, help="Read every id as that of a document in this tenant.")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@json_option
def delete_jobs(ids: Sequence[str], tenant: str | None, yes: bool, as_json: bool) -> None:
    """Delete documents permanently, at the provider too.

    Each id is a job's, or your own for a document of the token's tenant. An unknown id is an error, and is not blocked.

    Removes each document's file, result and events, and cancels unfinished jobs. Deletion at the provider may finish
    later; check it with 'parsegate jobs erasure'.

    Example: parsegate jobs delete --yes 0b9f6c1e report-v1
    """
    if not yes and not confirm(f"Delete {pluralize(len(ids), 'document')} permanently?"):
        raise click.Abort
    with _advice_that_sends_nothing(), connect() as client:
        targets = resolve_targets(client, ids, tenant)
        _show_erasures((target.delete(client) for target in targets), as_json=as_json)


@jobs.command("erasure")
@click.argument("job_ids", nargs=-1, required=True, type=JOB_ID)
@json_option
@reads_data
def show_erasures(job_ids: Sequence[str], as_json: bool) -> None:
    """Show what a deletion removed, where and when.

    Example: parsegate jobs erasure 0b9f6c1e
    """
    with connect() as client:
        paths = [f"/v1/documents/{job_id}/erasure" for job_id in resolve_job_ids(client, job_ids)]
        _show_erasures((call(client, "GET", path) for path in paths), as_json=as_json)


def _show_erasures(answers: Iterator[Mapping[str, Any]], *, as_json: bool) -> None:
    """Print the server's answers as they come. If a request fails, the JSON still has those before it."""
    erasures = []
    try:
        for erasure in answers:
            erasures.append(erasure)
            if not as_json:
                _print_erasure(erasure)
    finally:
        if as_json:
            print_json(erasures)


def _print_erasure(erasure: Mapping[str, Any]) -> None:
    if erasure.get("outcome") == "blocked":
        click.echo(f"{printable(erasure['document_id'])}  was blocked before it arrived, so there is nothing to delete")
        return
    click.echo(
        f"{erasure['job_id']}  deleted by {printable(erasure['asked_by'])} at {format_time(erasure['asked_at'])}"
    )
    for item in erasure["removed"]:
        location = printable(item["where"])
        click.echo(f"  {format_time(item['at'])}  {item['outcome']:<8}  {item['what'].replace('_', ' ')}  {location}")
    if erasure["finished_at"] is None:
        click.echo(f"  in progress: {printable(erasure['waits_for'])}")
    else:
        click.echo(f"  finished at {format_time(erasure['finished_at'])}")
    for file_id in erasure["uploaded_file_ids"]:
        click.echo(f"  an upload of the same file remains, until DELETE /v1/files/{file_id}")


def _print_job(job: Mapping[str, Any]) -> None:
    for line in job_lines(job):
        click.echo(line)
