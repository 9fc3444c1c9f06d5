"""``parsegate dead-letters``: inspect, replay and drop dead letters."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any
from urllib.parse import quote

import click

from parsegate.cli.connection import call, call_once, connect
from parsegate.cli.formatting import format_dollars
from parsegate.cli.output import json_option, print_json, print_result
from parsegate.cli.tables import format_time, print_rows, printable


@click.group("dead-letters")
def dead_letters() -> None:
    """Inspect, replay or drop messages that were rejected or kept failing.

    Example: parsegate dead-letters list
    """


@dead_letters.command("list")
@click.option("--limit", type=click.IntRange(1, 1000), default=100, show_default=True, help="Maximum per queue.")
@json_option
def list_letters(limit: int, as_json: bool) -> None:
    """List dead letters, newest first.

    Shows the reason for each and what a replay can cost. If a queue has more than --limit, the first ones in the queue
    are listed, which are usually the oldest.

    Example: parsegate dead-letters list
    """
    response = call_once("GET", "/v1/dead-letters", params={"limit": limit})
    print_result(response, _print_dead_letters, as_json=as_json)


@dead_letters.command("show")
@click.argument("letter_id")
@json_option
def show_letter(letter_id: str, as_json: bool) -> None:
    """Show one dead letter with its body.

    Passwords and query strings are removed from URLs, because they may contain secrets.

    Example: parsegate dead-letters show submit-5d41402abc4b2a76b9719d91
    """

    letter = call_once("GET", _path(letter_id))
    print_result(letter, _print_letter, as_json=as_json)


def _print_letter(letter: Mapping[str, Any]) -> None:
    fields = {
        "queue": letter["queue"],
        "actor": letter["actor"] or "-",
        "reason": letter["reason"],
        "time": "-" if letter["at"] is None else format_time(letter["at"]),
        "document": letter["document_id"] or "-",
        "job": letter["job_id"] or "-",
        "replay": _format_cost(letter),
        "body": f"{letter['body_bytes']:,} bytes",
    }
    for name, value in fields.items():
        click.echo(f"{name:<8}  {printable(value)}")
    for line in letter["body"].splitlines():
        click.echo(printable(line))


@dead_letters.command("replay")
@click.argument("letter_ids", nargs=-1, required=True)
@json_option
def replay_letters(letter_ids: Sequence[str], as_json: bool) -> None:
    """Return dead letters to their queues.

    A replay can be billable. Use 'list' or 'show' to see the cost first.

    Example: parsegate dead-letters replay submit-5d41402abc4b2a76b9719d91
    """
    with connect() as client:
        _apply_to_each(letter_ids, lambda each: call(client, "POST", f"{_path(each)}/replay"), "replayed", as_json)


@dead_letters.command("drop")
@click.argument("letter_ids", nargs=-1, required=True)
@json_option
def drop_letters(letter_ids: Sequence[str], as_json: bool) -> None:
    """Delete dead letters permanently.

    The failed job for a dead letter is kept, and can be retried if its message was valid.

    Example: parsegate dead-letters drop submit-5d41402abc4b2a76b9719d91
    """
    with connect() as client:
        _apply_to_each(letter_ids, lambda each: call(client, "DELETE", _path(each)), "dropped", as_json)


def _path(letter_id: str) -> str:
    return f"/v1/dead-letters/{quote(letter_id, safe='')}"


def _apply_to_each(
    letter_ids: Sequence[str], action: Callable[[str], dict[str, Any]], verb: str, as_json: bool
) -> None:
    """Apply `action` to each dead letter until one fails. Earlier results are still printed."""
    changed: list[dict[str, Any]] = []
    try:
        for letter_id in letter_ids:
            changed.append(action(letter_id))
            if not as_json:
                cost = "" if verb == "dropped" else f", {_format_cost(changed[-1])}"
                click.echo(printable(f"{changed[-1]['id']}  {verb}{cost}"))
    finally:
        if as_json:
            print_json(changed)


def _print_dead_letters(response: Mapping[str, Any]) -> None:
    if not response["items"]:
        hint = "" if response["counts"] else " Without RabbitMQ, failures appear only as failed jobs."
        click.echo(f"No dead letters.{hint}")
        return
    rows = [
        {
            "dead letter": letter["id"],
            "actor": letter["actor"] or "-",
            "time": "-" if letter["at"] is None else format_time(letter["at"]),
            "job or document": letter["job_id"] or letter["document_id"] or "-",
            "credits": "unpriced" if letter["cost"]["credits"] is None else f"{letter['cost']['credits']:.15g}",
        }
        for letter in response["items"]
    ]
    print_rows(rows, optional=["time", "actor", "job or document"])
    for letter in response["items"]:
        click.echo(printable(f"{letter['id']}: {letter['reason']}"))
    total = sum(response["counts"].values())
    if total > len(rows):
        click.echo(f"Showing {len(rows):,} of {total:,}. Raise --limit to see more.", err=True)


def _format_cost(letter: Mapping[str, Any]) -> str:
    cost = letter["cost"]
    if cost["credits"] is None:
        return f"cost not known yet: {cost['words']}"
    if not cost["credits"]:
        return f"no cost: {cost['words']}"
    bound = "at most" if cost["is_upper_bound"] else "about"
    return f"costs {bound} {cost['credits']:.15g} credits ({format_dollars(cost['usd'])}): {cost['words']}"
