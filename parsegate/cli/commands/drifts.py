"""``parsegate drifts``: list and explain billing discrepancies."""

from collections.abc import Mapping
from decimal import Decimal
from typing import Any

import click

from parsegate.cli.commands.parameters import CREDITS
from parsegate.cli.connection import call, call_once, connect
from parsegate.cli.data_choice import reads_data
from parsegate.cli.formatting import pluralize
from parsegate.cli.job_ids import JOB_ID, resolve_job_id
from parsegate.cli.output import json_option, print_json
from parsegate.cli.tables import print_table, printable, text_cells, text_table


@click.group()
def drifts() -> None:
    """List and explain billing discrepancies: bills that differ from the expected price.

    Example: parsegate drifts list
    """


@drifts.command("list")
@click.option("--all", "every", is_flag=True, help="Include explained discrepancies.")
@click.option("--job", "job_id", type=JOB_ID, default=None, help="Filter by job.")
@click.option("--limit", type=click.IntRange(1, 1000), default=100, show_default=True, help="Maximum rows.")
@json_option
@reads_data
def list_drifts(every: bool, job_id: str | None, limit: int, as_json: bool) -> None:
    """List unexplained billing discrepancies, newest first, and what to do about them.

    Example: parsegate drifts list --all
    """
    with connect() as client:
        params = {"all": every, "job_id": job_id and resolve_job_id(client, job_id), "limit": limit}
        response = call(client, "GET", "/v1/drifts", params=params)
    items = response["items"]
    if as_json:
        print_json(items)
    elif not items:
        click.echo("No billing discrepancies." if every else "No unexplained billing discrepancies.")
    else:
        _print_drifts(items)
        _print_advice(response)


@drifts.command("explain")
@click.argument("drift_id", type=click.IntRange(1))
@click.argument("words", metavar="[EXPLANATION]", required=False)
@click.option("--billed", type=CREDITS, help="The credits actually billed, if the provider never reported them.")
@click.option("--same-price", is_flag=True, help="Also explain the others that the same wrong price explains.")
@json_option
def explain_drift(drift_id: int, words: str | None, billed: Decimal | None, same_price: bool, as_json: bool) -> None:
    """Record the explanation for a billing discrepancy.

    This clears its alert and replaces any earlier explanation. --billed corrects an assumed cost, in the budgets too.
    To correct a mistyped amount, give only --billed.

    Example: parsegate drifts explain 7 "free of charge, see the provider's mail of 25 November" --billed 0
    """
    if words is None and billed is None:
        raise click.UsageError("Give an EXPLANATION.")
    body: dict[str, object] = {"explanation": words, "same_price": same_price}
    if billed is not None:
        body["billed_credits"] = float(billed)
    drift = call_once("POST", f"/v1/drifts/{drift_id}/explain", json=body)
    if as_json:
        print_json(drift)
        return
    _print_drifts([drift])
    if billed is not None and drift["settled_credits"] > drift["priced_credits"]:
        click.echo(
            f"That is more than the reservation of {pluralize(drift['priced_credits'], 'credit')}, and counts against "
            f"the budgets. If it was mistyped, run 'parsegate drifts explain {drift_id} --billed CREDITS'."
        )
    if same_price:
        click.echo(f"Other discrepancies explained: {len(drift['also_explained']):,}.")


def _print_drifts(items: list[Mapping[str, Any]]) -> None:
    table = text_table("id", "kind", "expected", "billed", "difference", "settled", "since")
    for drift in items:
        table.add_row(
            *text_cells(
                drift["drift_id"],
                drift["kind"].replace("_", " "),
                f"{'up to ' if drift['expected_is_maximum'] else ''}{drift['expected_credits']:.15g}",
                "-" if drift["billed_credits"] is None else f"{drift['billed_credits']:.15g}",
                "-" if drift["difference_credits"] is None else f"{drift['difference_credits']:+.15g}",
                _format_settled(drift),
                drift["at"][:10],
            )
        )
    print_table(table)
    for drift in items:
        click.echo(
            printable(f"{drift['drift_id']}: job {drift['job_id']}, {_format_basis(drift)}{_format_notes(drift)}")
        )


def _print_advice(response: Mapping[str, Any]) -> None:
    """Print each piece of advice once, with the discrepancies that it is for."""
    covered = set()
    for price in response["wrong_prices"]:
        covered.update(price["drift_ids"])
        command = f"parsegate drifts explain {price['drift_ids'][0]} EXPLANATION --same-price"
        click.echo(f"\n{printable(price['advice'])} To explain them all, run '{command}'.")
    ids_by_advice: dict[str, list[str]] = {}
    for drift in response["items"]:
        if drift["advice"] is not None and drift["drift_id"] not in covered:
            ids_by_advice.setdefault(drift["advice"], []).append(str(drift["drift_id"]))
    for advice, ids in ids_by_advice.items():
        click.echo(f"\nFor {', '.join(ids)}: {printable(advice)}")


def _format_basis(drift: Mapping[str, Any]) -> str:
    if drift["pages"] is None:
        return f"{drift['tier']} tier"
    pages = "1 page" if drift["pages"] == 1 else f"{drift['pages']:,} pages"
    price = "1 credit" if drift["page_credits"] == 1 else f"{drift['page_credits']:.15g} credits"
    return f"{drift['tier']} tier, {pages} at {price}"


def _format_notes(drift: Mapping[str, Any]) -> str:
    if drift["explained_at"] is not None:
        if drift["explanation"] is None:
            return ": explained"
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
