"""``parsegate tenant``."""

import time
from collections.abc import Iterator, Mapping
from typing import Any, Final
from urllib.parse import quote

import click

from domain.ids import DEFAULT_TENANT
from parsegate.cli.commands.parameters import confirm
from parsegate.cli.connection import UPLOAD_TIMEOUT_S, call, connect
from parsegate.cli.formatting import pluralize
from parsegate.cli.output import json_option, print_json
from parsegate.cli.tables import printable
from parsegate_client import Client

MIN_POLL_S: Final = 0.5
POLL_PAUSE_FACTOR: Final = 20
"""Counting a large tenant takes a while, so the pause is this many times as long as the request."""
PROGRESS_INTERVAL_S: Final = 5.0
PROVIDER_PATIENCE_S: Final = 20.0
"""The command stops waiting if the provider holds the deletion up for this long."""
PATIENCE_S: Final = 180.0
"""The same if nothing changes for any other reason."""
_NOUNS: Final = {
    "tokens": "token",
    "unfinished_jobs": "unfinished job",
    "documents": "document",
    "uploaded_files": "uploaded file",
    "deliveries": "callback",
    "budgets": "budget",
}


@click.group()
def tenant() -> None:
    """Delete a tenant.

    Example: parsegate tenant delete acme
    """


@tenant.command("delete")
@click.argument("name")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@json_option
def delete_tenant(name: str, yes: bool, as_json: bool) -> None:
    """Delete a tenant's data permanently, at the provider too.

    Revokes its tokens, except those of admins, and cancels its jobs. Then deletes its documents, uploaded files,
    deliveries and budgets, and blanks its document ids, user ids and tags. Its amounts stay, for the usage reports.

    The server finishes the deletion even if this command or the server is stopped. Repeat the command to see how far it
    is. The exit status is 1 if more is left than what waits for the provider.

    Example: parsegate tenant delete acme
    """
    if not name:
        raise click.BadParameter("The name is empty.", param_hint="NAME")
    # A dot is encoded too, or the name ".." would be a step up in the path.
    path = f"/v1/tenants/{quote(name, safe='', errors='replace').replace('.', '%2E')}"
    with connect(timeout_s=UPLOAD_TIMEOUT_S) as client:
        if name != DEFAULT_TENANT:  # The server refuses that one, so there is nothing to confirm.
            _show_plan(call(client, "GET", path), yes=yes, as_json=as_json)
        state = call(client, "DELETE", path, params={"wait": 0})
        state = _follow(client, path, state, shows_progress=not as_json)
    if as_json:
        print_json(state)
    else:
        for line in _describe_outcome(state):
            click.echo(line)
    if not _is_finished(state) and not _waits_for_provider(state):
        raise click.exceptions.Exit(1)


def _show_plan(state: Mapping[str, Any], *, yes: bool, as_json: bool) -> None:
    """Say what will go, and ask for confirmation unless the deletion has begun."""
    name = printable(state["tenant"])
    has_begun = state["deletion"] is not None and not _is_finished(state)
    if not (yes and as_json):  # A script may read both outputs as one stream.
        lead = f"Tenant {name} is being deleted, and still has" if has_begun else f"Tenant {name} has"
        click.echo(f"{lead} {_list_contents(state) or 'no tokens, documents, files or budgets'}.", err=as_json)
        if state["simulated"]:
            click.echo("This is the trial's data. Live data is not deleted, but it has the same tokens.", err=as_json)
    if not yes and not has_begun and not confirm(f"Delete tenant {name} permanently, at the provider too?"):
        raise click.Abort


def _list_contents(state: Mapping[str, Any]) -> str:
    return ", ".join(pluralize(state[field], noun) for field, noun in _NOUNS.items() if state[field])


def _follow(client: Client, path: str, state: dict[str, Any], *, shows_progress: bool) -> dict[str, Any]:
    """Poll until the deletion has finished, or has not moved for a while."""
    progress = shown = shown_step = None
    changed_at = shown_at = time.monotonic()
    pause_s = MIN_POLL_S
    while not _is_finished(state):
        now = time.monotonic()
        if (current := _describe_progress(state)) != progress:
            progress = current
            changed_at = now
        is_due = state["deletion"]["step"] != shown_step or now - shown_at >= PROGRESS_INTERVAL_S
        if shows_progress and progress != shown and is_due:
            click.echo(progress, err=True)
            shown = progress
            shown_step = state["deletion"]["step"]
            shown_at = now
        if now - changed_at > (PROVIDER_PATIENCE_S if _waits_for_provider(state) else PATIENCE_S):
            break
        time.sleep(pause_s)
        asked_at = time.monotonic()
        state = call(client, "GET", path)
        pause_s = max(MIN_POLL_S, min((time.monotonic() - asked_at) * POLL_PAUSE_FACTOR, PROGRESS_INTERVAL_S))
    return state


def _is_finished(state: Mapping[str, Any]) -> bool:
    return state["deletion"]["finished_at"] is not None


def _waits_for_provider(state: Mapping[str, Any]) -> bool:
    return state["deletion"]["step"] == "provider" and state["deletion"]["waits_for"] is not None


def _describe_progress(state: Mapping[str, Any]) -> str:
    match state["deletion"]["step"]:
        case "documents":
            return f"Deleting: {_list_contents(state) or 'nothing'} left."
        case "records" | "leftovers":
            return "Blanking ids and tags."
        case "provider":
            return f"Deleting at the provider: {pluralize(state['pending_erasures'], 'document')} to finish."
        case _:
            return "Removing the traces from the database."


def _describe_outcome(state: Mapping[str, Any]) -> Iterator[str]:
    name = printable(state["tenant"])
    if _is_finished(state):
        yield f"Deleted tenant {name}."
    else:
        yield f"The deletion of tenant {name} has not finished. {_describe_progress(state)}"
        cause = state["deletion"]["waits_for"]
        yield f"Cause: {printable(cause)}" if cause else "Check that a scheduler and a worker are running."
        yield "The server keeps trying. Repeat this command to try again at once."
    yield "What remains:"
    if state["given_up_at_provider"]:
        documents = pluralize(state["given_up_at_provider"], "document")
        yield f"  The provider's copy of {documents}, which could not be deleted. 'parsegate sent' shows which."
    for token in state["admin_tokens"]:
        yield f"  The admin token {printable(token)}, which still works. 'parsegate token revoke' revokes it."
    yield "  Its amounts, times, hashes and token names, for 'parsegate usage' and 'parsegate sent'."
    yield "  The ids that it gave as UUIDs, in the database and in the paths that 'parsegate jobs erasure' lists."
    yield "  Its choices of what stays local."
    other_data = "the live data" if state["simulated"] else "a trial's data"
    yield f"  Whatever logs, backups, output folders and {other_data} hold."
