"""``parsegate budget``."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

import click

from domain.errors import RequestRejected
from domain.money.amounts import MILLI, Amount, format_credits_with_unit, parse_amount_or_unlimited
from domain.money.budgets import DEFAULT_LIMIT, parse_budget_key
from domain.spelling import canonical_name
from domain.time_ranges import DEADLINE_RULE, parse_deadline
from parsegate.cli.budget_tables import budget_notes, budget_tables
from parsegate.cli.budget_time import budget_zone
from parsegate.cli.connection import call_once
from parsegate.cli.data_choice import reads_money
from parsegate.cli.formatting import format_dollars, pluralize
from parsegate.cli.output import json_option, print_result
from parsegate.cli.tables import print_widest, printable


@click.group()
def budget() -> None:
    """Show, set or remove budgets.

    Example: parsegate budget set 12.50
    """


@budget.command("show")
@click.option("--all-users", is_flag=True, help="List all under each-user and each-tenant, not only the top ten.")
@json_option
@reads_money
def show_budget(all_users: bool, as_json: bool) -> None:
    """Show each budget's limit, spending and forecast.

    Example: parsegate budget show
    """
    params = {"all_users": "true"} if all_users else {}
    print_result(call_once("GET", "/v1/budget", params=params), _print_budgets, as_json=as_json)


# Parse -1 as an (invalid) amount rather than as an option.
@budget.command("set", context_settings={"ignore_unknown_options": True})
@click.argument("words", nargs=-1, metavar="[AMOUNT]")
@click.option(
    "--budget",
    "name",
    default="global/day",
    show_default=True,
    help="global, tenant:NAME, each-tenant, token:NAME, each-user, user:ID or user@TENANT:ID, then /day or /month.",
)
@click.option("--extra", default=None, metavar="AMOUNT", help="Grant a temporary increase instead; 0 ends it.")
@click.option("--until", default=None, metavar="TIME", help="When the increase ends, such as today, 18:00 or 12h.")
@json_option
def set_budget(words: Sequence[str], name: str, extra: str | None, until: str | None, as_json: bool) -> None:
    """Set a budget or grant a temporary increase.

    AMOUNT is dollars (12.50), credits (8,000 credits) or unlimited. The change applies to every process at once, and
    waiting jobs start as soon as they fit. A limit or an increase in dollars follows the price of a credit.

    A waiting job that costs more than a lowered limit starts only if you raise it again. A new job that costs more
    than the whole limit is rejected, so 0 rejects all new paid work. With PARSEGATE_ON_BUDGET_EXHAUSTED=local, such a
    job is parsed locally instead.

    each-user is the limit of every user who has none of their own, counted for each tenant and user. It does not apply
    to jobs without a user. each-tenant is that of every tenant except default. An own limit wins, even if it is
    unlimited. The AMOUNT default removes it.

    Each day or month that an increase lasts into gets the whole amount.

    Example: parsegate budget set 100 --budget tenant:acme/month
    """
    change = _build_change(" ".join(words) if words else None, name, extra, until)
    budgets = call_once("PUT", "/v1/budget", json=change)
    if not as_json:
        click.echo(_confirmation(change))
    print_result(budgets, _print_budgets, as_json=as_json)


@budget.command("remove")
@click.argument("name")
@json_option
def remove_budget(name: str, as_json: bool) -> None:
    """Remove a budget, and start the waiting jobs that then fit.

    NAME is as for 'budget set --budget'. What was spent stays in the reports, and counts if you set the budget again.
    A tenant or user gets the limit of each-tenant or each-user, if that is set. global/day cannot be removed.

    Example: parsegate budget remove tenant:acme/month
    """
    removal = call_once("DELETE", "/v1/budget", params={"budget": _parse_key(name)})
    print_result(removal, _print_removal, as_json=as_json)


def _print_removal(removal: Mapping[str, Any]) -> None:
    click.echo(
        f"Removed {printable(removal['budget'])}, and released {pluralize(removal['released_jobs'], 'waiting job')}."
    )
    if removal["follows"]:
        click.echo(f"The limit of {removal['follows']} applies instead.")
    if removal["waiting_jobs"]:
        click.echo(f"Still waiting for another limit: {pluralize(removal['waiting_jobs'], 'job')}.")


def _confirmation(change: Mapping[str, Any]) -> str:
    """Describe a budget change in the unit that it was given in."""
    field = next(name for name in change if name.startswith(("limit_", "extra_")))
    value, name = change[field], change["budget"]
    if value == DEFAULT_LIMIT:
        return f"{name} has no limit of its own now, and follows {parse_budget_key(name).default}."
    if value == "unlimited":
        return f"Set {name} to unlimited."
    amount = format_dollars(value) if field.endswith("_usd") else format_credits_with_unit(round(value * MILLI))
    if field.startswith("limit_"):
        return f"Set {name} to {amount}."
    return f"Increased {name} temporarily by {amount}." if value else f"Ended the temporary increase of {name}."


def _build_change(amount: str | None, name: str, extra: str | None, until: str | None) -> dict[str, Any]:
    if (amount is None) == (extra is None):
        raise click.UsageError("Give either a limit (12.50, 8000credits or unlimited) or --extra AMOUNT --until TIME.")
    if until is None and canonical_name(amount, [DEFAULT_LIMIT]) == DEFAULT_LIMIT:
        return {"budget": _parse_key(name), "limit_usd": DEFAULT_LIMIT}
    parsed = _parse_amount(amount or extra or "")
    if extra is not None and parsed is None:
        raise click.UsageError("A temporary increase cannot be unlimited. Set the budget itself to unlimited.")
    if (until is not None) != (extra is not None and parsed is not None and parsed.value > 0):
        raise click.UsageError("Use --extra AMOUNT together with --until TIME. --extra 0 takes no --until.")
    change: dict[str, Any] = {"budget": _parse_key(name)}
    if parsed is None:
        change["limit_usd"] = "unlimited"
    else:
        change[f"{'limit' if extra is None else 'extra'}_{parsed.unit}"] = float(parsed.value)
    if until is not None:
        _check_deadline(until)
        change["until"] = until  # As typed, because the server's time zone counts.
    return change


def _parse_amount(text: str) -> Amount | None:
    try:
        return parse_amount_or_unlimited(text)
    except ValueError as error:
        raise click.UsageError(f"Invalid amount {text[:40]!r}. It {error}.") from None


def _parse_key(name: str) -> str:
    try:
        return str(parse_budget_key(name))
    except RequestRejected as error:
        raise click.UsageError(str(error)) from None


def _check_deadline(text: str) -> None:
    try:
        parse_deadline(text, datetime.now(UTC), budget_zone())
    except ValueError:
        raise click.BadParameter(f"{text[:40]!r}. Use {DEADLINE_RULE}.", param_hint="--until") from None


def _print_budgets(response: Mapping[str, Any]) -> None:
    if response["budgets"]:
        print_widest(budget_tables(response))
    for line in budget_notes(response):
        click.echo(line)
