"""Spending forecasts for budgets, and the number of jobs waiting for admission."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from zoneinfo import ZoneInfo

from domain.money.budgets import BudgetKey, BudgetScope, Period, count_windows
from domain.money.forecast import WEEK_DAYS, Forecast, forecast
from domain.reach import Reach
from models.db.database import reading
from models.jobs.budget_waits import has_stopped_work
from models.jobs.visibility import within
from models.money.budgets import Balance
from models.money.settled_sums import spent_by_day
from models.money.usage import recent_days
from models.tables import Job


def forecast_budgets(balances: Sequence[Balance], now: datetime, zone: ZoneInfo) -> Mapping[BudgetKey, Forecast]:
    """Forecast each budget's current window from the settlements of the last eight days."""
    days = recent_days(now, WEEK_DAYS + 1, zone)
    subjects: dict[tuple[BudgetScope, str], set[str]] = defaultdict(set)
    for balance in balances:
        subjects[balance.key.scope, balance.key.tenant].add(balance.key.internal_subject)
    spent = {(scope, tenant): spent_by_day(days, scope, names, tenant) for (scope, tenant), names in subjects.items()}
    by_key = {balance.key: balance for balance in balances}
    by_budget = {}
    for balance in balances:
        *past, today = spent[balance.key.scope, balance.key.tenant][balance.key.internal_subject]
        expected = forecast(
            balance.spent + balance.reserved,
            today + balance.reserved,
            past,
            day=days[-1],
            window=balance.window,
            now=now,
            limit=balance.limit,
            ceiling=_ceiling(balance, by_key.get(replace(balance.key, period=Period.DAY)), now, zone),
        )
        is_limit_ahead = expected.reaches_limit_at is not None and expected.reaches_limit_at > now
        if is_limit_ahead and has_stopped_work(balance):
            expected = replace(expected, reaches_limit_at=now, has_stopped_work=True)
        by_budget[balance.key] = expected
    return by_budget


def _ceiling(balance: Balance, daily: Balance | None, now: datetime, zone: ZoneInfo) -> int | None:
    """Return the highest total that the same owner's daily limit allows in a budget's window."""
    if daily is None or daily is balance or daily.amount is None or daily.remaining is None:
        return None
    ends_at = balance.window.ends_at
    later = daily.amount * (count_windows(Period.DAY, now, ends_at, zone) - 1)
    if daily.extra_until is not None:
        later += daily.extra * (count_windows(Period.DAY, now, min(ends_at, daily.extra_until), zone) - 1)
    return balance.used + daily.remaining + later


def count_waiting(reach: Reach) -> int:
    """Count the jobs waiting for admission."""
    with reading():
        return int(within(Job.select(), reach).where(Job.queue_rank.is_null(False)).count())
