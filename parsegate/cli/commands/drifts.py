"""``parsegate drifts``: list and explain billing discrepancies."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal
from typing import Any

import click

from parsegate.cli.commands.parameters import CREDITS
from parsegate.cli.connection import call_once
from parsegate.cli.data_choice import reads_data
from parsegate.cli.output import json_option, print_json


@click.group()
def drifts() -> None:
    """List and explain billing discrepancies: bills that differ from the expected price.

    Example: parsegate drifts list
    """


@drifts.command("list")
@click.option("--all", "every", is_flag=True, help="Include explained discrepancies.")
@click.option("--limit", type=click.IntRange(1, 1000), default=100, show_default=True, help="Maximum rows.")
@json_option
@reads_data
def list_drifts(every: bool, limit: int, as_json: bool) -> None:
    """List unexplained billing discrepancies, newest first.

    Example: parsegate drifts list --all
    """
    items = call_once("GET", "/v1/drifts", params={"all": every, "limit": limit})["items"]
    if as_json:
        print_json(items)
    elif not items:
        click.echo("No billing discrepancies." if every else "No unexplained billing discrepancies.")
    else:
        _print_drifts(items)


@drifts.command("explain")
@click.argument("drift_id", type=click.IntRange(1))
@click.argument("words", metavar="EXPLANATION")
@click.option("--billed", type=CREDITS, help="The credits actually billed, if the provider never reported them.")
@json_option
def explain_drift(drift_id: int, words: str, billed: Decimal | None, as_json: bool) -> None:
    """Record the explanation for a billing discrepancy.

    This clears its alert and replaces any earlier explanation. --billed corrects an assumed cost, in the budgets too.

    Example: parsegate drifts explain 7 "free of charge, see the provider's mail of 25 November" --billed 0
    """
    body = {"explanation": words, **({} if billed is None else {"billed_credits": float(billed)})}
    drift = call_once("POST", f"/v1/drifts/{drift_id}/explain", json=body)
    if as_json:
        print_json(drift)
    else:
        _print_drifts([drift])


def _print_drifts(items: list[Mapping[str, Any]]) -> None:
    from parsegate.cli.tables import print_table, printable, text_cells, text_table

    table = text_table("id", "kind", "reserved", "billed", "settled", "since")
    for drift in items:
        table.add_row(
            *text_cells(
                drift["drift_id"],
                drift["kind"].replace("_", " "),
                f"{drift['priced_credits']:.15g}",
                "-" if drift["billed_credits"] is None else f"{drift['billed_credits']:.15g}",
                _format_settled(drift),
                drift["at"][:10],
            )
        )
    print_table(table)
    for drift in items:
        click.echo(printable(f"{drift['drift_id']}: job {drift['job_id']}{_format_notes(drift)}"))


def _format_notes(drift: Mapping[str, Any]) -> str:
    if drift["explained_at"] is not None:
        return f": {drift['explanation']} ({drift['explained_by'] or 'automatic'})"
    next_check = drift["asked_again_at"]
    notes = [
        drift["explanation"],
        next_check and f"Next check with the provider: {next_check[:16].replace('T', ' ')} UTC",
    ]
    text = ". ".join(note.rstrip(".") for note in notes if note)
    return f": {text}" if text else ""


def _format_settled(drift: Mapping[str, Any]) -> str:
    if drift["settled_credits"] is None:
        return "-"
    return f"{drift['settled_credits']:.15g}{' (assumed)' if drift['assumed'] else ''}"
