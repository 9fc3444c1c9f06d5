"""``parsegate audit``: show the audit log."""

from collections.abc import Mapping
from typing import Any

import click

from models.admin.audit_log import ChangeKind
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.connection import call_once
from parsegate.cli.data_choice import reads_data
from parsegate.cli.formatting import format_dollars
from parsegate.cli.output import json_option, print_result
from parsegate.cli.tables import format_time, print_rows


@click.command("audit", short_help="Show changes to budgets, modes, limits, tokens and keys.")
@click.option(
    "--what",
    type=Choice([what.value for what in ChangeKind]),
    default=None,
    metavar="KIND",
    help="Filter by kind.",
)
@click.option("--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="Maximum rows.")
@click.option("--before", type=click.IntRange(1), default=None, help="Continue from a previous page.")
@json_option
@reads_data
def audit(what: str | None, limit: int, before: int | None, as_json: bool) -> None:
    """Show administrative changes, newest first. For a job's history, use 'parsegate jobs show'.

    Kinds are budget.limit, budget.increase, mode, limit, token.created, token.changed, token.revoked,
    secret_key.rotated, drift.explained, endpoint.enabled, delivery.sent_again, document.deleted, document.blocked,
    document.local_only, tenant.deleted, database.restored, store.accepted, provider.stray_job, dead_letter.replayed and
    dead_letter.dropped.

    Example: parsegate audit --what budget.limit
    """
    page = call_once("GET", "/v1/audit", params={"what": what, "limit": limit, "before": before})
    print_result(page, _print_changes, as_json=as_json)


def _print_changes(page: Mapping[str, Any]) -> None:
    if not page["items"]:
        click.echo("No changes found.")
        return
    rows = [
        {
            "time": format_time(item["at"]),
            "by": item["who"],
            "kind": item["what"],
            "subject": item["subject"],
            "from": _format_value(item["before"]),
            "to": _format_value(item["after"]),
        }
        for item in page["items"]
    ]
    print_rows(rows, wrap={"by", "subject", "from", "to"})
    if page["next_before"] is not None:
        click.echo(f"For the next page, add --before {page['next_before']}", err=True)


def _format_field(name: str, value: Any) -> str:
    if name == "usd":
        return format_dollars(value)
    if name == "removed":
        return name
    return f"{_format_value(value)} credits" if name == "credits" else f"{name} {_format_value(value)}"


def _format_value(value: Any) -> str:
    if isinstance(value, dict):
        fields = {name: item for name, item in value.items() if item is not None}
        if "credits" in value and not fields:
            return "unlimited"
        if "usd" in fields:  # present only if the amount was given in dollars
            fields.pop("credits", None)
        return ", ".join(_format_field(name, item) for name, item in fields.items())
    if isinstance(value, float):
        return f"{value:,.10g}"
    return "-" if value is None else str(value)
