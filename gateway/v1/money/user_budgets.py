"""The response of ``GET /v1/budget`` for a user's token, which must not learn what other users spend."""

from datetime import datetime

from domain.money.amounts import to_usd
from domain.money.budgets import GLOBAL_DAY, Period, window_at
from domain.reach import Reach
from domain.settings import Settings
from gateway.v1.money.budget_responses import BudgetResponse, BudgetsResponse
from models.money.budgets import find_balances
from models.money.dollar_limits import in_dollars
from models.money.price_history import budget_rate_history
from models.money.spending import reserved_within
from models.money.usage import Calendar, UsageFilter, spending_breakdown


def user_budgets(budgets: list[BudgetResponse], reach: Reach, settings: Settings, now: datetime) -> BudgetsResponse:
    """Describe the token's own `budgets`, with its user's amounts in place of those of the global daily budget."""
    today = window_at(Period.DAY, now, settings.budget_timezone)
    response = BudgetsResponse.from_budgets(budgets, today, settings.budget_timezone)
    filters = UsageFilter(today.starts_at, today.ends_at, reach)
    response.spent_usd = spending_breakdown([today], filters, Calendar.from_settings(settings)).total.usd
    response.reserved_usd = to_usd(reserved_within(reach), settings.prices_at(now).usd_per_credit)
    response.free_usd = min((budget.free_usd for budget in budgets if budget.free_usd is not None), default=None)
    for balance in find_balances([GLOBAL_DAY], now, settings.budget_timezone):
        limit = in_dollars(balance, budget_rate_history(settings), now).limit
        response.daily_limit_usd = "unlimited" if limit is None else limit
        response.note = "This token sees only its user's spending. Budgets that others share apply too."
    return response
