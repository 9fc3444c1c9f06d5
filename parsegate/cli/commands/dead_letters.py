"""Commands about messages that were refused, or failed."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import click

from domain.settings import read_settings
from parsegate.cli.formatting import dollars
from parsegate.cli.http_client import connect


@click.group("dead-letters")
def dead_letters() -> None:
    """Inspect, replay or drop messages that were rejected or kept failing.

    Example: parsegate dead-letters list
    """


@dead_letters.command("list")
@click.option("--limit", type=click.IntRange(1, 1000), default=100, show_default=True, help="Maximum per queue.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def list_letters(limit: int, as_json: bool) -> None:
    """List dead letters, newest first.

    Shows the reason for each and what a replay can cost. If a queue has more than --limit, the first ones in the queue
    are listed, which are usually the oldest.

    Example: parsegate dead-letters list
    """
    with connect(read_settings()) as api:
        said = api.dead_letters(limit=limit)
    if as_json:
        click.echo(json.dumps(said, indent=2))
    elif not said["items"]:
        why = "" if said["counts"] else " Without RabbitMQ, failures appear only as failed jobs."
        click.echo(f"No dead letters.{why}")
    else:
        _print(said)


@dead_letters.command("show")
@click.argument("letter_id")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def show_letter(letter_id: str, as_json: bool) -> None:
    """Show one dead letter with its body.

    Passwords and query strings are removed from URLs, because they may contain secrets.

    Example: parsegate dead-letters show submit-5d41402abc4b2a76b9719d91
    """
    from parsegate.cli.tables import plain, time_words

    with connect(read_settings()) as api:
        said = api.dead_letter(letter_id)
    if as_json:
        click.echo(json.dumps(said, indent=2))
        return
    shown = {
        "queue": said["queue"],
        "actor": said["actor"] or "-",
        "reason": said["reason"],
        "time": "-" if said["at"] is None else time_words(said["at"]),
        "document": said["document_id"] or "-",
        "job": said["job_id"] or "-",
        "replay": _cost(said),
        "body": f"{said['body_bytes']:,} bytes",
    }
    for name, value in shown.items():
        click.echo(f"{name:<8}  {plain(value)}")
    for line in said["body"].splitlines():
        click.echo(plain(line))


@dead_letters.command("replay")
@click.argument("letter_ids", nargs=-1, required=True)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def replay_letters(letter_ids: Sequence[str], as_json: bool) -> None:
    """Return dead letters to their queues.

    A replay can be billable. Use 'list' or 'show' to see the cost first.

    Example: parsegate dead-letters replay submit-5d41402abc4b2a76b9719d91
    """
    with connect(read_settings()) as api:
        _change(letter_ids, api.replay_dead_letter, "replayed", as_json)


@dead_letters.command("drop")
@click.argument("letter_ids", nargs=-1, required=True)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def drop_letters(letter_ids: Sequence[str], as_json: bool) -> None:
    """Delete dead letters permanently.

    The failed job for a dead letter is kept, and can be retried if its message was valid.

    Example: parsegate dead-letters drop submit-5d41402abc4b2a76b9719d91
    """
    with connect(read_settings()) as api:
        _change(letter_ids, api.drop_dead_letter, "dropped", as_json)


def _change(letter_ids: Sequence[str], change: Callable[[str], dict[str, Any]], done: str, as_json: bool) -> None:
    """Change one after the other, up to the first that is refused; those before it are told."""
    from parsegate.cli.tables import plain

    changed: list[dict[str, Any]] = []
    try:
        for letter_id in letter_ids:
            changed.append(change(letter_id))
            if not as_json:
                cost = "" if done == "dropped" else f", {_cost(changed[-1])}"
                click.echo(plain(f"{changed[-1]['id']}  {done}{cost}"))
    finally:
        if as_json:
            click.echo(json.dumps(changed, indent=2))


def _print(said: Mapping[str, Any]) -> None:
    from parsegate.cli.tables import plain, print_rows, time_words

    rows = [
        {
            "dead letter": one["id"],
            "actor": one["actor"] or "-",
            "time": "-" if one["at"] is None else time_words(one["at"]),
            "job or document": one["job_id"] or one["document_id"] or "-",
            "credits": "unpriced" if one["cost"]["credits"] is None else f"{one['cost']['credits']:g}",
        }
        for one in said["items"]
    ]
    print_rows(rows, drops=["time", "actor", "job or document"])
    for one in said["items"]:
        click.echo(plain(f"{one['id']}: {one['reason']}"))
    total = sum(said["counts"].values())
    if total > len(rows):
        click.echo(f"Showing {len(rows):,} of {total:,}. Raise --limit to see more.", err=True)


def _cost(said: Mapping[str, Any]) -> str:
    cost = said["cost"]
    if cost["credits"] is None:
        return f"cost not known yet: {cost['words']}"
    if not cost["credits"]:
        return f"no cost: {cost['words']}"
    return f"costs at most {cost['credits']:g} credits ({dollars(cost['usd'])}): {cost['words']}"
