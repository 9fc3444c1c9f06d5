"""Keeps inherited budgets in line with ``each-user`` and ``each-tenant``. The ledger must be locked exclusively.

While such a default has a limit, every user or tenant that has reserved or spent anything in its current window has a
budget. So a first reservation can start from zero, and needs no exclusive lock.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import batched
from typing import Any, Final

from domain.money.budgets import BudgetKey, BudgetScope, Period, Window, parse_budget_key, user_budget
from models.db.database import is_postgres
from models.money.backfill import backfill_windows, users_with_spending
from models.money.budget_rows import default_for, inherited_columns
from models.tables import Budget, BudgetWindow

NO_INCREASE: Final[Mapping[str, Any]] = {"extra": 0, "extra_usd": None, "extra_until": None}
_NAMES_PER_STATEMENT: Final = 100
"""A backfill compares each attempt with every budget of its statement, so a statement must not have too many."""
_WINDOW_COLUMNS: Final = ("amount", "extra", "extra_until")


def apply_default(default_key: BudgetKey, window: Window, *, initiator: str, now: datetime) -> None:
    """Give every budget that inherits from a default its limit, or none if it has none."""
    stored = {row.budget: row for row in Budget.select().where(_has_period(default_key.period))}
    outdated: dict[tuple[int | None, str | None], list[str]] = defaultdict(list)
    for name, row in stored.items():
        if not inherits_from(row, default_key):
            continue
        default = default_for(parse_budget_key(name), stored)
        limit = (None, None) if default is None else (default.amount, default.usd)
        if (row.amount, row.usd) != limit:
            outdated[limit].append(name)
    for (amount, usd), names in outdated.items():
        _update(names, window, {"amount": amount, "usd": usd, "changed_by": initiator, "changed_at": now})
    _add_missing(default_key, window, stored, now)


def apply_increase(before: Budget, window: Window, now: datetime) -> None:
    """Copy a default's increase to the inherited budgets that have none of their own. `before` is its row until now."""
    key = parse_budget_key(before.budget)
    rows = Budget.select().where(Budget.inherited, _has_period(key.period))
    names = [row.budget for row in rows if inherits_from(row, key) and not has_own_increase(row, before, now)]
    _update(names, window, increase_of(Budget.get_by_id(before.budget)))


def inherits_from(row: Budget, default_key: BudgetKey) -> bool:
    """True if a budget has no limit of its own, and this is its default."""
    return bool(row.inherited) and parse_budget_key(row.budget).default == default_key


def has_own_increase(row: Budget, default: Budget | None, now: datetime) -> bool:
    """True if a budget has a running increase that is not a copy of its default's."""
    is_running = row.extra > 0 and row.extra_until is not None and row.extra_until > now
    is_copy = row.inherited and default is not None and increase_of(row) == increase_of(default)
    return is_running and not is_copy


def increase_of(row: Budget | None) -> Mapping[str, Any]:
    """The columns of a budget's temporary increase."""
    return NO_INCREASE if row is None else {name: getattr(row, name) for name in NO_INCREASE}


def _has_period(period: Period) -> Any:
    return Budget.budget.endswith(f"/{period}")


def _add_missing(default_key: BudgetKey, window: Window, stored: Mapping[str, Budget], now: datetime) -> None:
    default = stored.get(str(default_key))
    if default is None or default.amount is None:
        return
    keys = _budgets_with_spending(default_key, window)
    missing = sorted(key for key in keys if str(key) not in stored and default_for(key, stored) is not None)
    limits = {name: getattr(default, name) for name in _WINDOW_COLUMNS}
    for chunk in batched(missing, _NAMES_PER_STATEMENT, strict=False):
        Budget.insert_many([inherited_columns(str(key), default) for key in chunk]).execute()
        BudgetWindow.insert_many(
            [{"budget": str(key), "window_name": window.name, **limits} for key in chunk]
        ).execute()
        backfill_windows(chunk, window, now)


def _budgets_with_spending(default_key: BudgetKey, window: Window) -> set[BudgetKey]:
    """The budgets of the tenants, or of the users, that have reserved or spent in a window."""
    users = users_with_spending(window)
    if default_key.scope is BudgetScope.EACH_TENANT:
        return {BudgetKey(BudgetScope.TENANT, default_key.period, tenant) for tenant, _ in users}
    return {user_budget(tenant, user_id, default_key.period) for tenant, user_id in users}


def _update(names: Sequence[str], window: Window, changes: Mapping[str, Any]) -> None:
    """Change budgets, and their current and later windows."""
    for chunk in batched(names, _NAMES_PER_STATEMENT, strict=False):
        Budget.update(**changes).where(Budget.budget.in_(chunk)).execute()
    is_open = BudgetWindow.window_name >= window.name
    if is_postgres() and names:
        # In the order in which the scheduler claims their thresholds, or the two could deadlock.
        is_inherited = BudgetWindow.budget.in_(Budget.select(Budget.budget).where(Budget.inherited))
        windows = BudgetWindow.select(BudgetWindow.budget).where(is_open, is_inherited)
        list(windows.order_by(BudgetWindow.budget).for_update())
    window_changes = {name: changes[name] for name in _WINDOW_COLUMNS if name in changes}
    for chunk in batched(names, _NAMES_PER_STATEMENT, strict=False):
        BudgetWindow.update(**window_changes, exhausted_at=None).where(
            BudgetWindow.budget.in_(chunk), is_open
        ).execute()
