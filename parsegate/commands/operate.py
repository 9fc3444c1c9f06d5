"""Commands for whoever operates an installation; they use the database directly."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

import click

from domain.budgets import BudgetKey, Period
from domain.budgets import Scope as Whose
from domain.clock import parse_utc
from domain.money import from_usd
from domain.orders import DEFAULT_TENANT
from domain.settings import Settings, read_settings
from gateway.amounts import number, usd_number
from models.budgets import balances_of, set_budget
from models.changes import OPERATOR
from models.database import close_connection, open_database, server_now, transaction
from models.migrations import migrate
from models.rounds import mark_restored, unmark_restored
from models.starting import database_url
from models.tokens import Scope, create_token, list_tokens, revoke_token
from parsegate.commands.parameters import NAME, USD, is_agreed
from parsegate.commands.state import opened_state
from parsegate.data_folder import sole_use

_BUDGETS: Final = {Period.DAY: "daily_budget_usd", Period.MONTH: "monthly_budget_usd"}
_UNITS: Final = {"d": timedelta(days=1), "h": timedelta(hours=1), "m": timedelta(minutes=1)}


@click.group()
def token() -> None:
    """Make, list and revoke bearer tokens.

    Example: parsegate token create --name uploads --scope submit
    """


@token.command("create")
@click.option("--name", required=True, type=NAME, help="What it is for; unique.")
@click.option("--scope", required=True, type=click.Choice([scope.value for scope in Scope]))
@click.option("--tenant", default=DEFAULT_TENANT, show_default=True, type=NAME)
@click.option("--user", "user_id", type=click.UUID, help="All that it orders is this user's, and held in that budget.")
@click.option("--expires", default=None, help="When it ends: 90d, 12h, or a time with an offset. Never, if left out.")
@click.option("--budget-usd", type=USD, help="What all that it orders may cost in a day. 'budget set' changes it.")
def create(
    name: str, scope: str, tenant: str, user_id: UUID | None, expires: str | None, budget_usd: Decimal | None
) -> None:
    """Make a token and print it, once, alone on standard output.

    Example: parsegate token create --name uploads --scope submit --expires 90d --budget-usd 5
    """
    settings = read_settings()
    with opened_state(settings):
        now = server_now()
        expires_at = None if expires is None else _end(expires, now)
        with transaction():
            # First: who sets a new budget must not hold any lock before.
            if budget_usd is not None:
                _set_daily(name, budget_usd, settings, now)
            made = create_token(name, Scope(scope), now=now, tenant=tenant, expires_at=expires_at, user_id=user_id)
        click.echo(made)


def _set_daily(name: str, usd: Decimal, settings: Settings, now: datetime) -> None:
    key, amount = BudgetKey(Whose.TOKEN, Period.DAY, name), from_usd(usd, settings.prices_at(now).usd_per_credit)
    set_budget(key, amount, who=OPERATOR, now=now, zone=settings.budget_timezone, usd=usd)


def _end(said: str, now: datetime) -> datetime:
    """A span from now, or a moment.

    Raises:
        click.UsageError: it is neither.
    """
    span = re.fullmatch(r"([1-9]\d{0,5})([dhm])", said)
    try:
        return now + int(span[1]) * _UNITS[span[2]] if span is not None else parse_utc(said)
    except (ValueError, OverflowError):
        raise click.UsageError("--expires: write 90d, 12h, 30m, or 2027-01-31T00:00:00Z") from None


@token.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def list_all(as_json: bool) -> None:
    """Every token, without its secret, and the budgets of its own that it has.

    Example: parsegate token list
    """
    settings = read_settings()
    with opened_state(settings):
        now, tokens = server_now(), list_tokens()
        budgets = _budgets_of([row.name for row in tokens], settings, now)
        rows = [
            {
                "name": row.name,
                "scope": row.scope,
                "tenant": row.tenant,
                "created_at": row.created_at.isoformat(),
                "revoked_at": _moment(row.revoked_at),
                "expires_at": _moment(row.expires_at),
                "last_used_at": _moment(row.last_used_at),
                "user_id": None if row.user_id is None else str(row.user_id),
                **budgets[row.name],
            }
            for row in tokens
        ]
    if as_json:
        click.echo(json.dumps(rows, indent=2))
    elif rows:
        _print_tokens(rows, now.isoformat())
    else:
        click.echo("there is no token yet")


def _budgets_of(names: Sequence[str], settings: Settings, now: datetime) -> Mapping[str, dict[str, Any]]:
    """What may be spent with each token by its own budgets, in dollars; None where there is none."""
    found: dict[str, dict[str, Any]] = {name: dict.fromkeys(_BUDGETS.values()) for name in names}
    keys = [BudgetKey(Whose.TOKEN, period, name) for name in names for period in Period]
    price = settings.prices_at(now).usd_per_credit
    for one in balances_of(keys, now, settings.budget_timezone):
        limit = "unlimited" if one.amount is None else usd_number(one.amount, price)
        found[one.key.subject][_BUDGETS[one.key.period]] = limit if one.usd is None else number(one.usd)
    return found


def _moment(moment: datetime | None) -> str | None:
    return None if moment is None else moment.isoformat()


def _print_tokens(rows: Sequence[Mapping[str, Any]], now: str) -> None:
    from parsegate.tables import print_table, text_cells, text_table

    table = text_table("name", "scope", "tenant", "budget", "made", "used", "state")
    for row in rows:
        ends, used = row["expires_at"], row["last_used_at"]
        state = "in force" if ends is None else f"until {ends[:10]}" if ends > now else f"expired {ends[:10]}"
        if row["revoked_at"]:
            state = f"revoked {row['revoked_at'][:10]}"
        made, last = row["created_at"][:10], used[:10] if used else "never"
        cells = row["name"], row["scope"], row["tenant"], _budget_words(row), made, last, state
        table.add_row(*text_cells(*cells))
    print_table(table)


def _budget_words(row: Mapping[str, Any]) -> str:
    """Such as ``$5/day $100/month``."""
    limits = [(row[name], period.value) for period, name in _BUDGETS.items() if row[name] is not None]
    words = [f"{limit if limit == 'unlimited' else f'${limit:,}'}/{period}" for limit, period in limits]
    return " ".join(words) or "-"


@token.command("revoke")
@click.option("--name", required=True)
def revoke(name: str) -> None:
    """Refuse a token, on every process within seconds.

    Example: parsegate token revoke --name uploads
    """
    with opened_state(read_settings()):
        revoke_token(name, server_now())
    click.echo(f"revoked {name}")


@click.group()
def db() -> None:
    """Bring the database's schema up to date; say that it is an older copy.

    Example: parsegate db migrate
    """


@db.command("migrate", short_help="Take every step that the database has not seen.")
def migrate_schema() -> None:
    """Take every step that the database has not seen; safe when two processes do it at once.

    Example: parsegate db migrate
    """
    settings = read_settings()
    open_database(database_url(settings))
    taken = migrate()
    close_connection()
    click.echo("\n".join(f"applied {name}" for name in taken) if taken else "nothing to do")


@db.command("restored", short_help="Say that the database is an older copy.")
@click.option("--yes", is_flag=True, help="Do not ask.")
@click.option("--undo", is_flag=True, help="It is none after all: what waits is paid again at once.")
def restored(yes: bool, undo: bool) -> None:
    """Say that the database is an older copy, before anything is started on it.

    The provider may have made jobs of which it knows nothing. Nothing is paid until PARSEGATE_DOUBT_SECONDS have passed
    and the provider's list was compared with it: what was paid since the copy was made is adopted. Do this on a copy
    that was restored, and nowhere else: it makes what waits wait longer.

    Example: parsegate db restored
    """
    settings = read_settings()
    if undo:
        _not_restored(settings, yes)
        return
    if not yes and not is_agreed("is this an older copy of the database, and is nothing running on it?"):
        raise click.Abort
    with ExitStack() as stack:
        if settings.amqp_url is None:
            stack.enter_context(sole_use(settings.data_dir))
        stack.enter_context(opened_state(settings))
        copy = mark_restored(server_now())
    if copy.copied_at == copy.at:
        # `db migrate` in another folder makes a new one, and the copy would go on unmarked.
        click.echo(
            "this database knows no job: if the copy has some, this is another one; check the folder, "
            "PARSEGATE_DATA_DIR and PARSEGATE_DATABASE_URL",
            err=True,
        )
    click.echo(
        f"the copy was made at {copy.copied_at:%Y-%m-%d %H:%M:%S} UTC or later; nothing is paid before the provider's "
        f"list was compared with it, {settings.doubt_seconds} s from now at the earliest"
    )


def _not_restored(settings: Settings, yes: bool) -> None:
    if not yes and not is_agreed("does this database know of all that was paid?"):
        raise click.Abort
    with opened_state(settings):
        undone = unmark_restored(server_now())
    click.echo("undone: what waits is paid as ever" if undone else "nothing to undo: no search is waited for")
