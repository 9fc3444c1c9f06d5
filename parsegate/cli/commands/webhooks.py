"""``parsegate webhooks``: inspect outgoing callbacks and rejected incoming webhooks."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import click

from parsegate.cli.commands.parameters import Choice
from parsegate.cli.connection import call, call_once, connect
from parsegate.cli.data_choice import reads_data
from parsegate.cli.job_ids import JOB_ID, resolve_job_id
from parsegate.cli.output import json_option, print_result
from parsegate.cli.tables import format_time, print_rows, print_table, printable, text_cells, text_table


@click.group()
def webhooks() -> None:
    """Inspect outgoing callbacks and rejected incoming webhooks.

    Example: parsegate webhooks rejected
    """


@webhooks.command("rejected")
@click.option("--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="Maximum rows.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON, including headers.")
@reads_data
def show_rejected(limit: int, as_json: bool) -> None:
    """List rejected incoming webhooks, newest first.

    Also shows a count for each reason. The reason is never returned to the sender. Only a hash of each body is stored.

    Example: parsegate webhooks rejected --limit 5 --json
    """
    response = call_once("GET", "/v1/webhooks/rejected", params={"limit": limit})
    print_result(response, _print_rejected, as_json=as_json)


def _print_rejected(response: Mapping[str, Any]) -> None:
    if not response["counts"]:
        click.echo("No rejected webhooks.")
        return
    for reason, count in response["counts"].items():
        click.echo(printable(f"{count:,} {reason.replace('_', ' ')}"))
    table = text_table("time", "reason", "job", "body")
    table.columns[2].no_wrap = True  # keep the id on one line so that it can be copied
    for item in response["items"]:
        body = _describe_body(item)
        at = format_time(item["at"])
        table.add_row(*text_cells(at, item["reason"].replace("_", " "), item["job_id"] or "-", body))
    print_table(table)


def _describe_body(item: Mapping[str, Any]) -> str:
    """A body that was not read has no hash, and the size is not recorded for an event that a worker rejected."""
    parts = []
    if item["body_bytes"] is not None:
        parts.append(f"{item['body_bytes']:,} bytes")
    if item["body_sha256"] is not None:
        parts.append(item["body_sha256"][:12])
    return ", ".join(parts) or "-"


@webhooks.command("deliveries")
@click.option(
    "--state",
    type=Choice(["open", "delivered", "given_up", "failing", "failed"]),
    default=None,
    help="Filter by state. 'failing' are the open ones whose last try failed, and 'failed' adds those given up.",
)
@click.option("--job", "job_id", type=JOB_ID, default=None, help="Filter by job.")
@click.option("--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="Maximum rows.")
@json_option
@reads_data
def show_deliveries(state: str | None, job_id: str | None, limit: int, as_json: bool) -> None:
    """List outgoing callbacks and their outcome, newest first.

    Example: parsegate webhooks deliveries --state failed
    """
    with connect() as client:
        params = {"state": state, "job_id": job_id and resolve_job_id(client, job_id), "limit": limit}
        items = call(client, "GET", "/v1/deliveries", params=params)["items"]
    print_result(items, _print_deliveries, as_json=as_json)


def _print_deliveries(items: Sequence[Mapping[str, Any]]) -> None:
    if not items:
        click.echo("No deliveries found.")
        return
    rows = [
        {
            "delivery": item["delivery_id"],
            "event": item["event"],
            "state": "failing" if item["failing"] else item["state"],
            "about": item["filename"] or item.get("budget") or "-",
            "tenant": item["tenant"] or "-",
            "attempts": item["tries"],
            "to": item["url"],
        }
        for item in items
    ]
    print_rows(rows, wrap={"about", "to"}, optional=["attempts", "event"])
    errors = Counter((item["url"], item["last_error"]) for item in items if item["last_error"])
    for (url, error), count in errors.items():
        click.echo(printable(f"{count:,} to {url}: {error}"))
    if any(item["failing"] for item in items):
        click.echo("To send the failing ones now, run 'parsegate webhooks redeliver --all'.")


@webhooks.command("redeliver")
@click.argument("delivery_ids", nargs=-1, type=click.UUID)
@click.option("--all", "every", is_flag=True, help="Send all failing events.")
def redeliver(delivery_ids: Sequence[object], every: bool) -> None:
    """Send events now, with the same ids, each at most once a minute.

    Example: parsegate webhooks redeliver --all
    """
    if every == bool(delivery_ids):
        raise click.UsageError("Give either delivery ids or --all.")
    if every:
        _redeliver_failing()
        return
    with connect() as client:
        for delivery_id in delivery_ids:
            response = call(client, "POST", f"/v1/deliveries/{delivery_id}/redeliver")
            click.echo(f"{response['delivery_id']}  queued")


def _redeliver_failing() -> None:
    response = call_once("POST", "/v1/deliveries/redeliver")
    click.echo(f"Failing events queued for delivery: {response['queued']:,}.")
    if response["skipped"]:
        raise click.ClickException(
            f"Skipped {response['skipped']:,} resent less than a minute ago. Try again in a minute."
        )


@webhooks.command("endpoints")
@json_option
@reads_data
def show_endpoints(as_json: bool) -> None:
    """List failing and disabled callback endpoints.

    A disabled endpoint receives no events until you enable it.

    Example: parsegate webhooks endpoints
    """
    items = call_once("GET", "/v1/endpoints")["items"]
    print_result(items, _print_endpoints, as_json=as_json)


def _print_endpoints(items: Sequence[Mapping[str, Any]]) -> None:
    if not items:
        click.echo("No failing or disabled endpoints.")
        return
    rows = [
        {
            "endpoint": item["endpoint_id"],
            "state": "failing" if item["disabled_at"] is None else "disabled",
            "failing since": format_time(item["failing_since"]),
            "failures": item["failures"],
            "url": item["url"],
            "last error": item["last_error"],
        }
        for item in items
    ]
    print_rows(rows, wrap={"url", "last error"}, optional=["last error", "failures", "failing since"])


@webhooks.command("enable")
@click.argument("endpoint_id", type=click.UUID)
def enable_endpoint(endpoint_id: object) -> None:
    """Enable a disabled callback endpoint, and send it the events that it missed.

    Example: parsegate webhooks enable 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    response = call_once("POST", f"/v1/endpoints/{endpoint_id}/enable")
    status = "is enabled again. The events that it missed are queued for delivery."
    if response["disabled_at"] is None:
        status = "was already enabled."
    click.echo(printable(f"{response['url']} {status}"))
