"""The jobs that wait for a budget. A job that lacks several counts for the one that holds it up longest."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any

from peewee import SQL, fn

from domain.job.waiting import ACCOUNT
from domain.money.budgets import BudgetKey, BudgetScope, parse_budget_key
from domain.reach import Reach
from models.db.database import reading, without_plan_cache
from models.jobs.unresolved import few_within
from models.tables import Budget, Job


def is_waiting_for(key: BudgetKey) -> Any:
    """An SQL condition for the jobs that wait for a budget, or for a limit that is inherited from it."""
    is_queued = Job.queue_rank.is_null(False)
    if not key.scope.is_default:
        return is_queued & (Job.waits_for == str(key))
    scope = BudgetScope.TENANT if key.scope is BudgetScope.EACH_TENANT else BudgetScope.USER
    is_in_scope = Job.waits_for.startswith(scope.value) & Job.waits_for.endswith(f"/{key.period}")
    return is_queued & is_in_scope & Job.waits_for.not_in(_own_budgets())


def count_waiting_for(key: BudgetKey, reach: Reach, limit: int | None = None) -> int:
    """Count the jobs within reach that wait for a budget. A page that polls gives a `limit`."""
    with reading(), without_plan_cache():
        return int(few_within(Job.select(SQL("1")).where(is_waiting_for(key)), reach).limit(limit).count())


def count_by_budget(keys: Iterable[BudgetKey], reach: Reach) -> Counter[BudgetKey]:
    """Count the jobs within reach that wait for each budget. This reads every waiting job."""
    query = Job.select(Job.waits_for, fn.COUNT(SQL("*")))
    query = query.where(Job.queue_rank.is_null(False), Job.waits_for != ACCOUNT).group_by(Job.waits_for)
    with reading(), without_plan_cache():
        counts = Counter({parse_budget_key(name): count for name, count in few_within(query, reach).tuples()})
    for key in keys:
        if key.scope.is_default and counts:
            counts[key] = count_waiting_for(key, reach)
    return counts


def _own_budgets() -> Any:
    return Budget.select(Budget.budget).where(~Budget.inherited)
