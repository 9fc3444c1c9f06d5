"""What is to be expected of the budgets: each window's spending at its end, and who waits already."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from zoneinfo import ZoneInfo

from domain.money.budgets import BudgetKey, Scope
from domain.money.forecast import WEEK, Forecast, forecast
from models.db.database import reading
from models.money.budgets import Balance
from models.money.settled_sums import spent_by_day
from models.money.usage import days_until
from models.tables import Job


def forecasts(balances: Sequence[Balance], now: datetime, zone: ZoneInfo) -> Mapping[BudgetKey, Forecast]:
    """The forecast for the current window of each budget, from what was settled in the last eight days.

    Raises:
        StoreUnavailable: the database is away.
    """
    days = days_until(now, WEEK + 1, zone)
    spent = {
        scope: spent_by_day(days, scope, {one.key.subject for one in balances if one.key.scope is scope})
        for scope in Scope
    }
    found = {}
    for balance in balances:
        *before, today = spent[balance.key.scope][balance.key.subject]
        found[balance.key] = forecast(
            balance.spent + balance.reserved,
            today + balance.reserved,
            before,
            day=days[-1],
            window=balance.window,
            now=now,
            limit=balance.limit,
        )
    return found


def count_waiting() -> int:
    """How many documents wait to be admitted: a new one comes after those of its priority.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        return Job.select().where(Job.turn.is_null(False)).count()
