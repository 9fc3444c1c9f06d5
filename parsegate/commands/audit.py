"""The command that shows who changed what."""

from __future__ import annotations

import json
from typing import Any

import click

from domain.settings import read_settings
from models.changes import What
from parsegate.api import connect


@click.command("audit", short_help="Who changed what: budgets, mode, limits, tokens, keys.")
@click.option(
    "--what", type=click.Choice([what.value for what in What]), default=None, metavar="KIND", help="Only of this kind."
)
@click.option("--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="How many at most.")
@click.option("--before", type=click.IntRange(1), default=None, help="Go on where an earlier page ended.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def audit(what: str | None, limit: int, before: int | None, as_json: bool) -> None:
    """Who changed what about the service, newest first. What happens to jobs is in their history.

    Kinds are budget.limit, budget.increase, mode, limit, token.created, token.revoked, secret_key.rotated,
    drift.explained, endpoint.enabled, delivery.sent_again, document.deleted, database.restored, provider.stray_job,
    dead_letter.replayed and dead_letter.dropped.

    Example: parsegate audit --what budget.limit
    """
    asked = {"what": what, "limit": str(limit), "before": None if before is None else str(before)}
    with connect(read_settings()) as api:
        page = api.changes({name: value for name, value in asked.items() if value is not None})
    if as_json:
        click.echo(json.dumps(page, indent=2))
        return
    if not page["items"]:
        click.echo("nothing was changed" if what is None and before is None else "no change fits")
        return
    from parsegate.tables import print_rows, time_words

    rows = [
        {
            "at": time_words(one["at"]),
            "who": one["who"],
            "what": one["what"],
            "of": one["subject"],
            "from": _said(one["before"]),
            "to": _said(one["after"]),
        }
        for one in page["items"]
    ]
    print_rows(rows, folds={"who", "of", "from", "to"})
    if page["next_before"] is not None:
        click.echo(f"there are more: add --before {page['next_before']}", err=True)


def _said(value: Any) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{name} {_said(one)}" for name, one in value.items() if one is not None)
    if isinstance(value, float):
        return f"{value:,g}"
    return "-" if value is None else str(value)
