"""Looks up the budgets that apply, including those inherited from ``each-user`` and ``each-tenant``.

Nothing is posted to such a default itself. A user or tenant gets a budget with a copy of its limit, marked `inherited`,
which the ledger treats like any other. The row is stored with the first reservation, and is only made up until then.
"""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, Final

from domain.money.budgets import BudgetKey, parse_budget_key
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.tables import Budget

_COPIED: Final = ("amount", "usd", "extra", "extra_usd", "extra_until", "changed_at", "changed_by")


def find_budgets(keys: Sequence[BudgetKey]) -> Sequence[Budget]:
    """The rows of the budgets in `keys` that are set or inherited, sorted by name."""
    if not keys:
        return []
    names = {str(related) for key in keys for related in (key, *key.limit_sources)}
    with reading():
        stored = {row.budget: row for row in _named(len(names)).rows(*names)}
    found = (stored.get(str(key)) or _inherited_row(key, stored) for key in sorted(set(keys), key=str))
    return [row for row in found if row is not None]


def store_inherited(budget: str) -> None:
    """Store an inherited budget's row, unless it exists. Hold the posting lock, so that the default cannot change."""
    for row in find_budgets([parse_budget_key(budget)]):
        Budget.insert(inherited_columns(budget, row)).on_conflict_ignore().execute()


def default_for(key: BudgetKey, stored: Mapping[str, Budget]) -> Budget | None:
    """The row of a budget's default, if it applies while the budget has no limit. `stored` has rows by name."""
    if not key.limit_sources:
        return None
    default, *in_every_tenant = (stored.get(str(source)) for source in key.limit_sources)
    has_own_limit = any(row is not None and not row.inherited for row in in_every_tenant)
    return None if default is None or default.amount is None or has_own_limit else default


def inherited_columns(budget: str, default: Budget) -> dict[str, Any]:
    """The columns of a budget that inherits from `default`."""
    return {name: getattr(default, name) for name in _COPIED} | {"budget": budget, "inherited": True}


def _inherited_row(key: BudgetKey, stored: Mapping[str, Budget]) -> Budget | None:
    default = default_for(key, stored)
    if default is None:
        return None
    return Budget(**inherited_columns(str(key), default))


@cache
def _named(count: int) -> Prepared[Budget]:
    """A query for `count` budgets by name."""
    return Prepared(lambda *names: Budget.select().where(Budget.budget.in_(names)), *[Budget.budget] * count)
