"""``parsegate submit`` and ``parsegate mode``."""

import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import click

from domain.errors import ParsegateError, ProviderRejected, RequestConflict, RequestRejected
from domain.job.states import JobState
from domain.settings import Mode
from parsegate.cli.budget_time import format_budget_time
from parsegate.cli.commands.money import file_part, warn_of_keys
from parsegate.cli.commands.parameters import DOCUMENT, Choice
from parsegate.cli.commands.submissions import SubmissionPlan, plan_submissions, quote_submissions
from parsegate.cli.connection import UPLOAD_TIMEOUT_S, call, call_once, connect
from parsegate.cli.data_choice import reads_data
from parsegate.cli.formatting import mode_name, pluralize, sentence
from parsegate.cli.local_memory.notes import HAS_BECOME_LOCAL
from parsegate.cli.local_mode import OVERTAKEN, upload_local_option
from parsegate.cli.output import json_option, print_json
from parsegate.cli.submission_options import check_document_id, form_fields, submission_options
from parsegate.cli.tables import job_notes, job_warnings, print_jobs, printable
from parsegate.cli.watch import watch_jobs
from parsegate_client import APIError, AuthenticationError, Client
from parsegate_client import ParsegateError as ClientError

MODES = ("real", "mock", "hybrid")
"""`Choice` also accepts "local" for "mock"."""
SWITCH_NOTES = {
    "taken_jobs": "The local parser takes {jobs}.",
    "cancelled_jobs": "Cancelled {jobs} that asked for LlamaParse. To list them: parsegate jobs list --state cancelled",
    "unbought_jobs": (
        "Local mode left {jobs} without a paid result. The dashboard's Status page shows which of them can be bought."
    ),
}
"""What a switch did to other jobs, by the field of its response."""


@click.command()
@click.argument("files", nargs=-1, required=True, type=DOCUMENT)
@submission_options
@click.option(
    "--mode",
    default=None,
    type=Choice(MODES),
    metavar="[real|local|hybrid]",
    help="Override the current mode for these documents. real and hybrid require an admin token.",
)
@upload_local_option
@click.option("--wait", is_flag=True, help="Wait for the jobs to finish. Exit with status 1 unless all complete.")
@click.option("--dry-run", is_flag=True, help="Show the cost without submitting.")
@json_option
def submit(
    files: Sequence[Path],
    fields: Mapping[str, Any],
    mode: str | None,
    upload_local: bool,
    wait: bool,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Submit documents for parsing.

    A file for which local mode was chosen earlier stays local, until you add --upload-local or --mode real. One that
    the server knows as local-only, or that is in a private folder (parsegate local add), gets the tag.

    Example: parsegate submit policy.pdf --wait
    """
    check_document_id(fields, len(files))
    warn_of_keys([str(path) for path in files])
    with connect(timeout_s=UPLOAD_TIMEOUT_S) as client:
        given = None if mode is None else Mode(mode)
        plan = plan_submissions(client, files, fields, given, upload_local=upload_local, dry_run=dry_run)
        if dry_run:
            quote_submissions(plan.submissions, as_json)
            return
        files = [submission.path for submission in plan.submissions]
        jobs, failure = _submit_all(client, plan)
        if failure is None:
            plan.end_choices()
        if wait and failure is None:
            jobs = watch_jobs(client, jobs, [path.name for path in files], bar=not as_json)
    if as_json:
        print_json(jobs)
        print_warnings(jobs)
    else:
        if wait and failure is None:
            print_outcomes(jobs)
        for path, job in zip(files, jobs, strict=False):
            click.echo(f"{job['job_id']}  {job['state']}  {printable(path)}")
    if failure is not None:
        raise failure
    if wait and any(job["state"] != JobState.COMPLETED for job in jobs):
        sys.exit(1)


def _submit_all(client: Client, plan: SubmissionPlan) -> tuple[list[dict[str, Any]], BaseException | None]:
    """Submit files in order until one fails. Return the jobs created and the error, if any."""
    jobs: list[dict[str, Any]] = []
    for submission in plan.submissions:
        try:
            if not submission.stays_local and plan.mode.is_overtaken(client):
                return jobs, RequestConflict(OVERTAKEN, reason="stays_local")
            if not submission.stays_local and plan.has_become_local(submission.path):
                return jobs, RequestConflict(printable(f"{submission.path}: {HAS_BECOME_LOCAL}"), reason="stays_local")
            jobs.append(_submit(client, submission.path, submission.fields))
        except (ParsegateError, ClientError, KeyboardInterrupt) as error:
            return jobs, error
    return jobs, None


def _submit(client: Client, path: Path, fields: Mapping[str, Any]) -> dict[str, Any]:
    with ExitStack() as stack:
        try:
            return call(client, "POST", "/v1/documents", files=[file_part(path, stack)], data=form_fields(fields))
        except AuthenticationError:
            raise
        except APIError as error:
            raise ProviderRejected(printable(f"{path}: {error}"), status=error.status) from None
        except OSError as error:
            raise RequestRejected(f"Cannot read {printable(path)}: {error.strerror or error}") from None


@click.group()
def mode() -> None:
    """Show or set the mode: real, local or hybrid.

    In real mode, LlamaParse parses documents. In local mode, the local parser does, at no cost. Hybrid mode uses
    LlamaParse and falls back to the local parser during an outage. In JSON, local mode is called mock.

    Example: parsegate mode set local
    """


@mode.command("show")
@json_option
@reads_data
def show_mode(as_json: bool) -> None:
    """Show the current mode and any open circuit breakers.

    Example: parsegate mode show
    """
    _print_mode(call_once("GET", "/v1/mode"), as_json)


@mode.command("set")
@click.argument("name", type=Choice(MODES), metavar="{real|local|hybrid}")
@json_option
def set_mode(name: str, as_json: bool) -> None:
    """Set the mode of every process.

    The change applies within a second. Switching to real or hybrid also retries the provider immediately, even if
    calls to it were paused. Local mode lasts until the next 'mode set', and the documents that it accepted stay local.
    It also gives the waiting jobs to the local parser, and cancels those that asked for real or hybrid. A new job
    for which an admin token asks for real or hybrid is still uploaded.

    Example: parsegate mode set hybrid
    """
    response = call_once("PUT", "/v1/mode", json={"mode": name})
    _print_mode(response, as_json)
    for field, text in SWITCH_NOTES.items():
        if count := response.get(field):
            click.echo(text.format(jobs=pluralize(count, "waiting job")), err=True)


def _print_mode(response: Mapping[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(response, indent=None)
        return
    click.echo(f"{mode_name(response['mode'])} ({response['source']})")
    for endpoint in response["endpoints"]:
        if endpoint["state"] != "closed":
            since, retry_at = format_budget_time(endpoint["since"]), format_budget_time(endpoint["next_try_at"])
            problem = "The API key was rejected" if endpoint["is_key_rejected"] else "LlamaParse is unavailable"
            reason = sentence(f"{problem}: {endpoint['why']}")
            click.echo(
                f"{endpoint['endpoint']}: circuit breaker open since {since}: {reason} Next attempt at {retry_at}."
            )
    if response["out_of_credits_until"] is not None:
        until = format_budget_time(response["out_of_credits_until"])
        click.echo(f"The provider account is out of credits. Jobs are paused until {until}.")


def print_warnings(jobs: Sequence[Mapping[str, Any]]) -> None:
    """Print warnings about incomplete results on standard error."""
    if any(job.get("warnings") for job in jobs):
        for line in job_warnings(jobs):
            click.echo(line, err=True)


def print_outcomes(jobs: Sequence[Mapping[str, Any]]) -> None:
    """Print finished jobs as a table, and their warnings and errors on standard error."""
    print_jobs(jobs)
    for line in job_notes(jobs):
        click.echo(line, err=True)
