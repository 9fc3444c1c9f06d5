"""Copies the budgets that were set in a trial to the live data, before that pays for anything."""

from decimal import Decimal
from typing import Final
from zoneinfo import ZoneInfo

from peewee import SQL, DatabaseError

from domain.errors import ParsegateError
from domain.money.amounts import Millicredits, format_credits_with_unit, format_usd
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import reading, server_now, transaction
from models.money.budgets import set_budget
from models.money.ledger import lock_exclusively
from models.tables import Budget, Job
from models.trial.databases import Databases, UnreadableTrial

_DONE: Final = "trial_budgets_copied"
"""The setting which records that the live data has had its one copy, even if that was empty."""


def copy_budgets_once(databases: Databases, zone: ZoneInfo) -> list[str]:
    """Copy the trial's limits to the open live data, unless that was done or it has a paid job. Describe each copy.

    The global daily budget stays behind, because live work requires its own setting. So do increases and spending.

    Raises:
        UnreadableTrial: nothing was copied, and the next call tries again.
    """
    with reading():
        if find_setting(_DONE) is not None:
            return []
        has_paid_job = Job.select().where(Job.cost > 0, ~Job.simulated).exists()
    trial = [] if has_paid_job else _read_trial(databases)
    with transaction():
        lock_exclusively()  # Processes start together.
        if find_setting(_DONE) is not None:
            return []
        now = server_now()
        live = {row.budget: row for row in Budget.select().where(~Budget.inherited)}
        missing = [row for row in trial if _is_missing(row, live.get(row.budget))]
        for row in missing:
            amount = None if row.amount is None else Millicredits(row.amount)
            usd = None if row.usd is None else Decimal(row.usd)
            set_budget(parse_budget_key(row.budget), amount, initiator=row.changed_by, now=now, zone=zone, usd=usd)
        put_setting(_DONE, True, "parsegate", now)
    return [f"{row.budget}: {_format_limit(row)}" for row in missing]


def _is_missing(trial: Budget, live: Budget | None) -> bool:
    """True if the live data lacks a limit or has a higher one. One that was set there later wins."""
    if live is None:
        # Unlimited is the same as absent, unless it exempts a user or a tenant from a default.
        return trial.amount is not None or parse_budget_key(trial.budget).default is not None
    is_looser = trial.amount is not None and (live.amount is None or live.amount > trial.amount)
    return is_looser and live.changed_at <= trial.changed_at


def _format_limit(row: Budget) -> str:
    if row.amount is None:
        return "unlimited"
    return format_credits_with_unit(row.amount) if row.usd is None else format_usd(Decimal(row.usd))


def _read_trial(databases: Databases) -> list[Budget]:
    """Read the budgets that have a limit of their own. A trial's tables are upgraded only when it is used."""
    source = databases.connect_to_trial()
    try:
        with reading(), source.atomic():
            rows = list(Budget.select(SQL("*")).order_by(Budget.budget).execute(source))
    except (ParsegateError, DatabaseError) as error:
        raise UnreadableTrial(f"The trial's budgets could not be read, so they do not apply: {error}") from error
    finally:
        source.close()
    return [row for row in rows if not row.inherited and row.budget != str(GLOBAL_DAY)]
