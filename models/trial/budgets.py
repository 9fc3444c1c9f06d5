"""Finds the budgets that were set in a trial and do not apply to live work."""

from __future__ import annotations

from dataclasses import dataclass

from peewee import SQL, Database

from domain.money.amounts import to_credits
from domain.money.budgets import CHANGED_BY_SETTING, GLOBAL_DAY, BudgetKey, BudgetScope, parse_budget_key
from domain.settings import Settings
from models.db.database import database, reading
from models.db.startup import database_url
from models.money.budgets import is_placeholder
from models.tables import Budget
from models.trial.databases import Databases
from models.trial.open_data import is_trial


@dataclass(frozen=True)
class TrialBudget:
    """A trial's budget, with its limit as `parsegate budget set` takes it."""

    key: BudgetKey
    limit: str


def find_budgets_left_in_trial(settings: Settings) -> list[TrialBudget]:
    """List the limits that were set in the trial, and that the live data lacks or exceeds.

    The open database is the live one, or the trial's if there is no live data yet. A budget that was later set in the
    live data is left out, whatever its limit.
    """
    if is_trial():
        trial = [row for row in _read_budgets(database.obj) if not _is_set_at_live_start(row, settings)]
        live = {}
    else:
        trial = _read_trial_aside(settings)
        live = {row.budget: row for row in _read_budgets(database.obj)}
    missing = [row for row in trial if row.changed_by != CHANGED_BY_SETTING and _is_missing(row, live.get(row.budget))]
    return [TrialBudget(parse_budget_key(row.budget), _format_limit(row)) for row in missing]


def _is_set_at_live_start(row: Budget, settings: Settings) -> bool:
    """True for a budget that the first live start takes from the settings, or carries over with its token."""
    is_configured = row.budget == str(GLOBAL_DAY) and settings.budget_is_set
    return is_configured or parse_budget_key(row.budget).scope is BudgetScope.TOKEN


def _is_missing(trial: Budget, live: Budget | None) -> bool:
    if live is None:
        # Unlimited is the same as absent, unless it exempts a user from each-user.
        return trial.amount is not None or parse_budget_key(trial.budget).scope is BudgetScope.USER
    is_looser = trial.amount is not None and (live.amount is None or live.amount > trial.amount)
    is_set_since = live.changed_by != CHANGED_BY_SETTING and live.changed_at > trial.changed_at
    return is_looser and not is_set_since


def _format_limit(row: Budget) -> str:
    if row.amount is None:
        return "unlimited"
    return row.usd or f"{to_credits(row.amount).normalize():f}credits"


def _read_trial_aside(settings: Settings) -> list[Budget]:
    databases = Databases(database_url(settings))
    if not databases.has_trial():
        return []
    source = databases.connect_to_trial()
    try:
        return _read_budgets(source)
    finally:
        source.close()


def _read_budgets(source: Database) -> list[Budget]:
    """Read the budgets that have a limit of their own. A trial's tables are upgraded only when it is used."""
    with reading(), source.atomic():
        rows = list(Budget.select(SQL("*")).order_by(Budget.budget).execute(source))
    return [row for row in rows if not row.inherited and not is_placeholder(row)]
