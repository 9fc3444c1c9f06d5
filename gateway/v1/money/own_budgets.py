"""The response of ``GET /v1/budget`` for a customer's or a user's token, which must not learn what others spend."""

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


def own_budgets(budgets: list[BudgetResponse], reach: Reach, settings: Settings, now: datetime) -> BudgetsResponse:
    """Describe the token's own `budgets`, with its tenant's or user's amounts in place of the global ones."""
    today = window_at(Period.DAY, now, settings.budget_timezone)
    response = BudgetsResponse.from_budgets(budgets, today, settings.budget_timezone)
    filters = UsageFilter(today.starts_at, today.ends_at, reach)
    response.spent_usd = spending_breakdown([today], filters, Calendar.from_settings(settings)).total.usd
    response.reserved_usd = to_usd(reserved_within(reach), settings.prices_at(now).usd_per_credit)
    response.free_usd = min((budget.free_usd for budget in budgets if budget.free_usd is not None), default=None)
    for balance in find_balances([GLOBAL_DAY], now, settings.budget_timezone):
        limit = in_dollars(balance, budget_rate_history(settings), now).limit
        response.daily_limit_usd = "unlimited" if limit is None else limit
        owner = "tenant" if reach.user_id is None else "user"
        response.note = f"This token sees only its {owner}'s spending. Budgets that others share apply too."
    return response
