"""The prices of past work.

A new price list starts in an installation with the migration that records it, and a new plan with the first process
that has it. Both happen before a process serves anything, so each process reads them once.
"""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from functools import lru_cache
from itertools import pairwise
from typing import Final

from domain.money.amounts import from_usd
from domain.money.budgets import GLOBAL_DAY, start_of_day
from domain.money.prices import PROVIDER_LISTS, Plan, PriceList, Prices, RateHistory
from domain.settings import Settings
from models.admin.runtime_settings import put_setting
from models.db.database import database, reading
from models.service_tables import Setting
from models.tables import Attempt, Budget

_LONG_AGO: Final = datetime(2000, 1, 1, tzinfo=UTC)
_PLAN_PREFIX: Final = "plan:"


@dataclass(frozen=True)
class _Changes:
    """What an installation has recorded, oldest first.

    Args:
        upgrades: when each price list was replaced.
        plans: when each plan began.
    """

    upgrades: Sequence[tuple[datetime, PriceList]]
    plans: Sequence[tuple[datetime, Plan]]

    def price_list_at(self, moment: datetime) -> PriceList:
        return next((replaced for ended_at, replaced in self.upgrades if moment < ended_at), PROVIDER_LISTS[-1])

    def plan_at(self, moment: datetime) -> Plan | None:
        begun = bisect_right(self.plans, moment, key=lambda change: change[0])
        return self.plans[begun - 1][1] if begun else None


def past_prices(settings: Settings, moment: datetime) -> Prices:
    """Return the prices that applied in this installation at `moment`."""
    changes = _changes(database.obj)
    return settings.prices_at(moment, changes.price_list_at(moment), changes.plan_at(moment))


def rate_history(settings: Settings) -> RateHistory:
    """Return every price that a credit has had in this installation, or is set to have."""
    recorded = _changes(database.obj)
    moments = {moment for moment, _ in (*recorded.upgrades, *recorded.plans)}
    moments |= {start_of_day(day, settings.budget_timezone) for day in settings.price_change_days}
    changes = sorted(moment for moment in moments if moment > _LONG_AGO)
    return RateHistory(changes, [past_prices(settings, moment).usd_per_credit for moment in (_LONG_AGO, *changes)])


def budget_rate_history(settings: Settings) -> RateHistory:
    """Return the prices at which spending counts against a budget.

    The provider may have raised its price long before an upgrade brought the new list. So what was spent under an
    older list counts at the newer one's price, if that is higher.
    """
    history = rate_history(settings)
    upgrades = _changes(database.obj).upgrades
    if not upgrades:
        return history
    current = bisect_right(history.changes, upgrades[-1][0])
    raised = [max(rate, history.rates[current]) for rate in history.rates[:current]]
    return RateHistory(history.changes, [*raised, *history.rates[current:]])


def record_plan(settings: Settings, now: datetime) -> None:
    """Record that the configured plan applies from now on. Call it when a process starts, before budgets are converted.

    A process with neither the plan nor the budget, such as a scheduler without an API key, does not know the plan.
    """
    _changes.cache_clear()
    plan = _changes(database.obj).plan_at(now)
    knows_plan = settings.budget_is_set or "plan" in settings.model_fields_set
    if plan is None and not knows_plan:
        return
    put_setting(f"{_PLAN_PREFIX}first", (plan or settings.plan).value, "setting", _LONG_AGO, replace=False)
    if knows_plan and plan not in {None, settings.plan}:
        put_setting(f"{_PLAN_PREFIX}{now.isoformat()}", settings.plan.value, "setting", now)
    _changes.cache_clear()


@lru_cache(maxsize=1)
def _changes(_opened_database: object) -> _Changes:
    replaced_lists = {f"price_list:{successor.dated}": replaced for replaced, successor in pairwise(PROVIDER_LISTS)}
    query = Setting.select().where(Setting.name.in_(list(replaced_lists)) | Setting.name.startswith(_PLAN_PREFIX))
    with reading():
        rows = list(query.order_by(Setting.changed_at))
        upgrades = [(row.changed_at, replaced_lists[row.name]) for row in rows if row.name in replaced_lists]
        plans = [(row.changed_at, Plan(row.value)) for row in rows if row.name not in replaced_lists]
        if not plans and (plan := _unrecorded_plan(since=upgrades[-1][0] if upgrades else _LONG_AGO)):
            plans = [(_LONG_AGO, plan)]
    return _Changes(upgrades, plans)


def _unrecorded_plan(since: datetime) -> Plan | None:
    """Return the plan of release 0.2.0's work, which only shows in the credits that its daily budget's dollars buy."""
    budget = Budget.get_or_none(Budget.budget == str(GLOBAL_DAY))
    if budget is None or budget.usd is None or not Attempt.select().where(Attempt.settled_at >= since).exists():
        return None
    rates = PROVIDER_LISTS[1].usd_per_credit
    matching = [plan for plan, rate in rates.items() if from_usd(Decimal(budget.usd), rate) == budget.amount]
    return matching[0] if len(matching) == 1 else None
