"""``parsegate token`` and ``parsegate db``, which use the database directly."""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Final
from zoneinfo import ZoneInfo

import click

from domain.ids import CallerId
from domain.job.submission import DEFAULT_TENANT
from domain.money.amounts import Amount, Unit, to_usd
from domain.money.budgets import BudgetKey, BudgetScope, Period
from domain.settings import Settings, read_settings
from domain.time_ranges import DEADLINE_RULE, parse_deadline
from gateway.http.responses import json_number
from models.admin.audit_log import OPERATOR
from models.admin.tokens import TokenScope, create_token, describe_access, get_token_by_name, list_tokens, revoke_token
from models.admin.unknown_names import new_tenant_note
from models.db.database import close_connection, open_database, server_now, transaction
from models.db.locations import database_url
from models.importing.startup import warn_about_database
from models.migrations import migrate
from models.money.budgets import find_balances
from models.money.new_budgets import set_new_token_budget
from models.recovery.checkpoint import mark_restored, unmark_restored
from models.storage.data_directory import create_data_dir
from models.trial.marker import DataSet
from parsegate.cli.commands.accept_store import run_accept_store
from parsegate.cli.commands.db_import import run_import
from parsegate.cli.commands.parameters import CALLER_ID, NAME, USD, Choice, confirm
from parsegate.cli.commands.restored_store import remove_deleted_again
from parsegate.cli.commands.state import database_to_read
from parsegate.cli.data_choice import reads_data
from parsegate.cli.formatting import format_dollars
from parsegate.cli.output import json_option, print_json
from parsegate.cli.tables import print_table, text_cells, text_table
from parsegate.runtime.data_folder import check_not_moved, lock_data_dir
from parsegate.runtime.database import check_no_older_server, existing_database

_BUDGET_FIELDS: Final = {Period.DAY: "daily_budget_usd", Period.MONTH: "monthly_budget_usd"}


@click.group()
def token() -> None:
    """Create, list and revoke API tokens.

    Example: parsegate token create --name uploads --scope submit
    """


@token.command("create")
@click.option("--name", required=True, type=NAME, help="A unique name for the token.")
@click.option("--scope", required=True, type=Choice([scope.value for scope in TokenScope]), help="Its permissions.")
@click.option("--tenant", default=DEFAULT_TENANT, show_default=True, type=NAME, help="The tenant that it belongs to.")
@click.option("--user", "user_id", type=CALLER_ID, help="Limit it to this user's documents, spending and budget.")
@click.option("--private", "is_private", is_flag=True, help="With --user: share no pages with other users.")
@click.option("--all-tenants", is_flag=True, help="With --scope read: read every tenant's documents and spending.")
@click.option("--expires", default=None, help="A lifetime (90d, 12h), the last day or a time. Default: never.")
@click.option("--budget-usd", type=USD, help="Its daily budget. Change it later with 'parsegate budget set'.")
def create(
    name: str,
    scope: str,
    tenant: str,
    user_id: CallerId | None,
    is_private: bool,
    all_tenants: bool,
    expires: str | None,
    budget_usd: Decimal | None,
) -> None:
    """Create an API token and print it once.

    Standard output contains only the token.

    Example: parsegate token create --name uploads --scope submit --expires 90d --budget-usd 5
    """
    settings = read_settings()
    with existing_database(settings):
        now = server_now()
        expires_at = None if expires is None else _parse_expiry(expires, now, settings.budget_timezone)
        note = new_tenant_note(tenant)
        with transaction():
            # This must come first: creating a budget requires that no other lock is held yet.
            if budget_usd is not None:
                set_new_token_budget(name, Amount(budget_usd, Unit.USD), settings, now, initiator=OPERATOR)
            secret = create_token(
                name,
                TokenScope(scope),
                now=now,
                tenant=tenant,
                expires_at=expires_at,
                user_id=user_id,
                is_private=is_private,
                all_tenants=all_tenants,
            )
        click.echo(secret)
        if note is not None:
            click.echo(note, err=True)
        if all_tenants or (user_id is not None and not is_private):
            click.echo(describe_access(get_token_by_name(name)), err=True)


def _parse_expiry(text: str, now: datetime, zone: ZoneInfo) -> datetime:
    try:
        return parse_deadline(text, now, zone)
    except ValueError:
        raise click.BadParameter(f"{text[:40]!r}. Use {DEADLINE_RULE}.", param_hint="--expires") from None


@token.command("list")
@json_option
@reads_data
def list_all(as_json: bool) -> None:
    """List tokens with their budgets, last use and expiry.

    Example: parsegate token list
    """
    settings = read_settings()
    with database_to_read(settings):
        now, tokens = server_now(), list_tokens()
        budgets = _token_budgets([row.name for row in tokens], settings, now)
        rows = [
            {
                "name": row.name,
                "scope": row.scope,
                "tenant": row.tenant,
                "created_at": row.created_at.isoformat(),
                "revoked_at": _isoformat(row.revoked_at),
                "expires_at": _isoformat(row.expires_at),
                "last_used_at": _isoformat(row.last_used_at),
                "user_id": None if row.user_id is None else str(row.given_user_id),
                "private": row.is_private,
                "all_tenants": row.all_tenants,
                **budgets[row.name],
            }
            for row in tokens
        ]
    if as_json:
        print_json(rows)
    elif rows:
        _print_tokens(rows, now.isoformat())
    else:
        click.echo("No tokens. Create one with 'parsegate token create'.")


def _token_budgets(names: Sequence[str], settings: Settings, now: datetime) -> Mapping[str, dict[str, Any]]:
    """Return each token's own budgets in dollars, with None for a period that has no budget."""
    budgets: dict[str, dict[str, Any]] = {name: dict.fromkeys(_BUDGET_FIELDS.values()) for name in names}
    keys = [BudgetKey(BudgetScope.TOKEN, period, name) for name in names for period in Period]
    price = settings.prices_at(now).usd_per_credit
    for balance in find_balances(keys, now, settings.budget_timezone):
        limit = "unlimited" if balance.amount is None else json_number(to_usd(balance.amount, price))
        budgets[balance.key.subject][_BUDGET_FIELDS[balance.key.period]] = (
            limit if balance.usd is None else json_number(balance.usd)
        )
    return budgets


def _isoformat(moment: datetime | None) -> str | None:
    return None if moment is None else moment.isoformat()


def _print_tokens(rows: Sequence[Mapping[str, Any]], now: str) -> None:
    columns = ["name", "scope", "tenant", "user", "budget", "created", "used", "state"]
    if all(row["user_id"] is None for row in rows):
        columns.remove("user")
    table = text_table(*columns)
    for row in rows:
        cells = {
            **row,
            "tenant": "all tenants" if row["all_tenants"] else row["tenant"],
            "user": _format_user(row),
            "budget": _format_budgets(row),
            "created": row["created_at"][:10],
            "used": row["last_used_at"][:10] if row["last_used_at"] else "never",
            "state": _format_state(row, now),
        }
        table.add_row(*text_cells(*(cells[name] for name in columns)))
    print_table(table)


def _format_state(row: Mapping[str, Any], now: str) -> str:
    expires_at = row["expires_at"]
    if row["revoked_at"]:
        return f"revoked {row['revoked_at'][:10]}"
    if expires_at is None:
        return "active"
    return f"until {expires_at[:10]}" if expires_at > now else f"expired {expires_at[:10]}"


def _format_user(row: Mapping[str, Any]) -> str:
    return f"{row['user_id']} (private)" if row["private"] else str(row["user_id"] or "-")


def _format_budgets(row: Mapping[str, Any]) -> str:
    """Format a token's budgets, such as ``$5.00/day $100.00/month``."""
    limits = [(row[name], period.value) for period, name in _BUDGET_FIELDS.items() if row[name] is not None]
    parts = [f"{limit if limit == 'unlimited' else format_dollars(limit)}/{period}" for limit, period in limits]
    return " ".join(parts) or "-"


@token.command("revoke")
@click.option("--name", required=True, help="The token's name.")
def revoke(name: str) -> None:
    """Revoke a token. Every process rejects it within seconds.

    Example: parsegate token revoke --name uploads
    """
    with existing_database(read_settings()):
        revoke_token(name, server_now())
    click.echo(f"Revoked token {name!r}.")


@click.group()
def db() -> None:
    """Migrate the database, move it to PostgreSQL, or recover from a restore or a lost store.

    Example: parsegate db migrate
    """


@db.command("migrate")
@click.option(
    "--new-installation",
    is_flag=True,
    help="Start a second installation in an empty PostgreSQL schema.",
)
def migrate_schema(new_installation: bool) -> None:
    """Apply pending schema migrations. Safe to run concurrently.

    Stop the processes of an earlier version first, because they cannot use the new schema.

    Example: parsegate db migrate
    """
    settings = read_settings()
    url = database_url(settings)
    check_not_moved(url)
    if settings.database_url is None:
        create_data_dir(settings)
    open_database(url)
    try:
        check_no_older_server(settings)
        applied = migrate(new_installation=new_installation)
    finally:
        close_connection()
    click.echo("\n".join(f"Applied {name}" for name in applied) if applied else "The schema is up to date.")
    warn_about_database(settings)


@db.command("import")
@click.argument("data_dir", type=click.Path(file_okay=False, path_type=Path))
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
def import_data(data_dir: Path, yes: bool) -> None:
    """Move a stopped SQLite installation to PostgreSQL.

    Run this with the new installation's settings. It copies the live data of DATA_DIR into PARSEGATE_DATABASE_URL,
    which must have no jobs, and the files if the store is another one. DATA_DIR then refuses to start on SQLite.
    If the import is interrupted, run it again.

    Example: parsegate db import parsegate-data
    """
    run_import(data_dir, is_confirmed=yes)


@db.command("accept-store")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
def accept_store(yes: bool) -> None:
    """Make the configured store this installation's, even if it is empty.

    Use this if the installation's store is lost for good, if nothing is stored yet, or to give a copy of a database
    a store of its own. Stop Parsegate first. Results that the new store lacks may be paid for again. If the store is
    already the installation's, nothing changes.

    Example: parsegate db accept-store
    """
    run_accept_store(is_confirmed=yes)


@db.command("restored")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@click.option("--undo", is_flag=True, help="Remove the mark and resume billable calls immediately.")
@click.option("--simulator", is_flag=True, help="Mark the trial's data instead of the live data.")
@click.option("--store-only", is_flag=True, help="Only the store was restored: remove deleted documents' files again.")
def restored(yes: bool, undo: bool, simulator: bool, store_only: bool) -> None:
    """Mark the database as restored from a backup.

    Run this before starting Parsegate on the restored database, which may lack jobs that were already paid for.
    Billable calls pause until PARSEGATE_DOUBT_SECONDS have passed and Parsegate has recovered those jobs from the
    provider's job list. On any other database, this only delays waiting jobs.

    With --store-only, the database is not marked and nothing pauses. The files of every deleted document are removed
    from the store instead, because its backup may have brought them back.

    Example: parsegate db restored
    """
    settings = read_settings()
    data_set = DataSet.TRIAL if simulator else DataSet.LIVE
    if undo and store_only:
        raise click.UsageError("--undo cannot be combined with --store-only.")
    if store_only:
        remove_deleted_again(settings, data_set, is_confirmed=yes)
        return
    if undo:
        _undo_restored(settings, data_set, yes)
        return
    if not yes and not confirm("Was this database restored from a backup, and is Parsegate stopped?"):
        raise click.Abort
    with ExitStack() as stack:
        if settings.amqp_url is None:
            create_data_dir(settings)
            stack.enter_context(lock_data_dir(settings.data_dir))
        stack.enter_context(existing_database(settings, data_set))
        restore = mark_restored(server_now())
    if restore.copied_at == restore.at:
        # `db migrate` in the wrong folder creates an empty database, which would leave the restored one unmarked.
        click.echo(
            "Warning: this database has no jobs. If the backup had any, this is the wrong database. Check the working "
            "directory, PARSEGATE_DATA_DIR and PARSEGATE_DATABASE_URL.",
            err=True,
        )
    click.echo(
        f"Marked as restored. The backup dates from {restore.copied_at:%Y-%m-%d %H:%M:%S} UTC or later. Billable calls "
        f"are paused for at least {settings.doubt_seconds} s, until the provider's job list has been checked."
    )


def _undo_restored(settings: Settings, data_set: DataSet, yes: bool) -> None:
    if not yes and not confirm("Does this database contain every job that was paid for?"):
        raise click.Abort
    with existing_database(settings, data_set):
        undone = unmark_restored(server_now())
    click.echo("Mark removed. Billable calls resume." if undone else "Nothing to undo: no restore is pending.")
