"""Works out how many waiting jobs can start once a budget is removed."""

from collections.abc import Sequence
from datetime import datetime
from functools import cache
from typing import NamedTuple
from zoneinfo import ZoneInfo

from domain.money.budgets import BudgetKey, applicable_budgets
from models.db.database import reading
from models.jobs.budget_waits import is_waiting_for
from models.jobs.queue import waiting_jobs
from models.money.budgets import find_balances
from models.tables import Document, Job


class Demand(NamedTuple):
    """The millicredits that a waiting job needs, and the budgets that may limit it."""

    amount: int
    budgets: tuple[BudgetKey, ...]


def demands_on(key: BudgetKey) -> list[Demand]:
    """Return what the jobs that wait for a budget need, in queue order."""
    columns = (Job.estimate, Job.tenant, Job.token, Document.user_id, Document.external_user_id)
    with reading():
        rows = list(waiting_jobs().where(is_waiting_for(key)).select(*columns).tuples())
    return [
        Demand(estimate or 0, tuple(applicable_budgets(tenant, external_id or user_id, token)))
        for estimate, tenant, token, user_id, external_id in rows
    ]


def count_fitting(demands: Sequence[Demand], now: datetime, zone: ZoneInfo) -> int:
    """Count the jobs that fit in what their budgets have left, one after another."""
    remaining: dict[BudgetKey, int] = {}

    @cache
    def limiting(budgets: tuple[BudgetKey, ...]) -> list[BudgetKey]:
        keys = []
        for balance in find_balances(budgets, now, zone):
            if balance.remaining is not None:
                remaining.setdefault(balance.key, balance.remaining)
                keys.append(balance.key)
        return keys

    fitting = 0
    for demand in demands:
        keys = limiting(demand.budgets)
        if all(demand.amount <= remaining[key] for key in keys):
            fitting += 1
            for key in keys:
                remaining[key] -= demand.amount
    return fitting
