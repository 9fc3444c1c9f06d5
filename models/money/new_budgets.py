"""Creates a budget without replacing a limit that someone has set before."""

from datetime import datetime

from domain.errors import RequestRejected
from domain.money.amounts import Amount, Unit, format_credits_with_unit, format_usd
from domain.money.budgets import BudgetKey, BudgetScope, Period
from domain.settings import Settings
from models.admin.tokens import check_new_name
from models.db.database import transaction
from models.money.budgets import Balance, find_balances, set_budget
from models.money.ledger import lock_exclusively


def check_new_limit(key: BudgetKey, limit: Amount | None, settings: Settings, now: datetime, *, advice: str) -> None:
    """Raise `RequestRejected` if the budget has another limit. The same one passes, so a request can be repeated."""
    wanted = None if limit is None else limit.millicredits(settings.prices_at(now).usd_per_credit)
    for balance in find_balances([key], now, settings.budget_timezone):
        is_own = not balance.is_inherited and not balance.is_placeholder
        if is_own and balance.amount not in {None, wanted}:
            raise RequestRejected(f"{key.title} already has a limit of {format_limit(balance)}. {advice}")


def set_new_token_budget(name: str, limit: Amount, settings: Settings, now: datetime, *, initiator: str) -> None:
    """Set the daily budget of a token that this transaction is about to create. No other lock may be held yet.

    Raises:
        RequestRejected: the name is taken, or its budget was set to another limit in advance.
    """
    key = BudgetKey(BudgetScope.TOKEN, Period.DAY, name)
    amount = limit.millicredits(settings.prices_at(now).usd_per_credit)
    usd = limit.value if limit.unit is Unit.USD else None
    with transaction():
        lock_exclusively()
        check_new_name(name)
        advice = "Create the token without a budget to keep that limit, or remove that budget first."
        check_new_limit(key, limit, settings, now, advice=advice)
        set_budget(key, amount, initiator=initiator, now=now, zone=settings.budget_timezone, usd=usd)


def format_limit(balance: Balance) -> str:
    """Format a limit exactly, in the unit in which it was set."""
    if balance.amount is None:
        return "unlimited"
    return format_credits_with_unit(balance.amount) if balance.usd is None else format_usd(balance.usd)
