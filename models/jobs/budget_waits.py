"""The jobs that wait for a budget. A job that lacks several counts for the one that holds it up longest."""

from collections import Counter
from collections.abc import Iterable
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from peewee import SQL, fn

from domain.job.waiting import ACCOUNT, WaitCause, wait_cause_of
from domain.money.budgets import BudgetKey, BudgetScope, parse_budget_key
from domain.reach import Reach
from models.db.database import reading, without_plan_cache
from models.jobs.unresolved import few_within
from models.money.budgets import Balance, find_too_small_budget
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


def needs_higher_limit(job: Job, now: datetime, zone: ZoneInfo) -> bool:
    """True if a job waits for budget, and no reset will make room for it."""
    if wait_cause_of(job) is not WaitCause.BUDGET:
        return False
    return find_too_small_budget(job, job.estimate or 0, now, zone) is not None


def count_over_limit(balance: Balance, reach: Reach, limit: int | None = None) -> int:
    """Count the jobs within reach that wait for a budget, and that only a higher limit can start."""
    if balance.largest_job is None:
        return 0
    query = Job.select(SQL("1")).where(is_waiting_for(balance.key), Job.estimate > balance.largest_job)
    with reading(), without_plan_cache():
        return int(few_within(query, reach).limit(limit).count())


def has_stopped_work(balance: Balance) -> bool:
    """True if any job waits only because too little of a budget remains."""
    if balance.remaining is None:
        return False
    lacks_room = Job.estimate > balance.remaining
    fits_limit = Job.estimate <= balance.largest_job
    with reading(), without_plan_cache():
        return bool(Job.select().where(is_waiting_for(balance.key), lacks_room, fits_limit).exists())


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
