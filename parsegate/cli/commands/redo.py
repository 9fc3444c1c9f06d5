"""``parsegate jobs redo``: replace local results with those of LlamaParse."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import click

from domain.errors import BadSetting
from domain.money.upper_bounds import MAY_BE_SENT_AGAIN
from domain.settings import read_settings
from parsegate.cli.commands.parameters import Choice, confirm
from parsegate.cli.connection import call, connect
from parsegate.cli.formatting import format_dollars, pluralize
from parsegate.cli.job_ids import JOB_ID, resolve_job_ids
from parsegate.cli.local_memory.installation import hand_over_local_files
from parsegate.cli.local_mode import read_status, upload_local_option
from parsegate.cli.output import json_option, print_json
from parsegate.cli.quote_notes import rate_note
from parsegate.cli.tables import printable

_QUESTION: Final = "Upload these documents to LlamaParse?"
_HEADINGS: Final = {
    False: "Fallbacks, parsed locally because LlamaParse was down or the budget was used up",
    True: "Parsed in local mode",
    None: "Parsed locally by an earlier release, perhaps on purpose",
}
"""By the value of `meant_to_be_local`."""
_TIMEOUT_S: Final = 300.0
"""The server reads a thousand stored files or more before it responds, perhaps from a distant object store."""


@click.command("redo")
@click.argument("job_ids", nargs=-1, type=JOB_ID)
@click.option(
    "--provenance",
    default="mock",
    type=Choice(["mock"]),
    help="The results to replace: those of local mode and fallbacks. local is another name for mock.",
)
@click.option("--since", metavar="TIME", help="Only jobs submitted since an age (7d), a date or a time.")
@click.option("--only-fallbacks", is_flag=True, help="Leave out every result of local mode, also without an API key.")
@upload_local_option
@click.option("--dry-run", is_flag=True, help="Show the documents and the cost without submitting.")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@json_option
def redo_jobs(
    job_ids: Sequence[str],
    provenance: str,
    since: str | None,
    only_fallbacks: bool,
    upload_local: bool,
    dry_run: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Upload fallback results, and those of a server without an API key, to LlamaParse.

    A document for which local mode was chosen needs --upload-local, with job ids or --since. Routed results, files that
    are no documents, encoded text such as e-mail, and the tag local-only are always left out. Shows the documents and
    the price first. Once the new results are ready, the original jobs return them too.

    Example: parsegate jobs redo --since 7d
    """
    if upload_local and not job_ids and since is None:
        raise click.UsageError("--upload-local needs job ids or --since, to say which documents may be uploaded.")
    if upload_local and only_fallbacks:
        raise click.UsageError("--upload-local includes what --only-fallbacks leaves out. Give one of them.")
    if read_settings().names_local_mode and not upload_local and not dry_run:
        raise BadSetting(
            "This command's settings choose local mode, but a redo uploads documents. "
            "Run it with PARSEGATE_MODE=real, and without an empty API key."
        )
    with connect(timeout_s=_TIMEOUT_S) as client:
        read_status(client)
        if not dry_run:
            hand_over_local_files(client, read_settings())
        request = {
            "provenance": provenance,
            "job_ids": resolve_job_ids(client, job_ids),
            "since": since,
            "only_fallbacks": only_fallbacks,
            "upload_local": upload_local,
        }
        response = call(client, "POST", "/v1/redo", json=request | {"dry_run": True})
        if not as_json:
            _print_quote(response)
        if response["kept_local"] and not as_json:
            click.echo(
                f"Left out {pluralize(response['kept_local'], 'document')} for which local mode was chosen. "
                "To include such documents, add --upload-local, with job ids or --since."
            )
        if not dry_run and response["documents"] and (yes or confirm(_QUESTION)):
            response = call(client, "POST", "/v1/redo", json=request | {"dry_run": False})
            if not as_json:
                click.echo(f"Submitted {pluralize(len(response['jobs']), 'job')}.")
    if as_json:
        print_json(response)


def _print_quote(response: Mapping[str, Any]) -> None:
    if not response["documents"]:
        click.echo("No local results to re-parse. A redo takes no failed job, and no file that is never uploaded.")
        return
    _print_files(response["files"])
    fits = (
        "This fits today's budget." if response["fits"] else "This exceeds today's remaining budget, so some will wait."
    )
    more = " More results remain: run the command again afterwards." if response["more"] else ""
    bound = "at most" if response["is_upper_bound"] else "about"
    caveat = "" if response["is_upper_bound"] else "It can cost more, as when a document is longer than estimated. "
    pages_bound = f"{bound} " if response["pages_guessed"] else ""
    click.echo(
        f"{pluralize(response['documents'], 'document')}, {pages_bound}"
        f"{pluralize(response['pages'], 'page')}: {bound} "
        f"{pluralize(response['credits'], 'credit')} "
        f"({format_dollars(response['usd'])}). {caveat}{fits}{more} {rate_note(response)}"
    )
    click.echo(MAY_BE_SENT_AGAIN)


def _print_files(files: Sequence[Mapping[str, Any]]) -> None:
    for meant_to_be_local, heading in _HEADINGS.items():
        group = [file for file in files if file["meant_to_be_local"] is meant_to_be_local]
        if group:
            click.echo(f"{heading} ({len(group):,}):")
        for file in group:
            click.echo(printable(f"  {file['filename']} (document {file['document_id']}, tenant {file['tenant']})"))
