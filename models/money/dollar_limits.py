"""Budgets in dollars. Past spending and limits set in dollars keep their dollars when the price of a credit changes."""

from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, Final
from zoneinfo import ZoneInfo

from peewee import fn

from domain.money.amounts import ROUNDING_LOSS, Millicredits, from_usd, to_usd
from domain.money.budgets import Period, Window, parse_budget_key, window_at
from domain.money.prices import RateHistory
from domain.settings import Settings
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.money.budgets import Balance
from models.money.price_history import budget_rate_history
from models.tables import Budget, BudgetWindow, LedgerEntry


@dataclass(frozen=True)
class Dollars:
    """A `Balance` in dollars. Spending has the price of its time, and everything else the current one.

    Args:
        limit, remaining: None if the budget is unlimited. `limit` is without the increase.
        overpaid: how much more `spent` is than the same credits would cost now. Negative after a price rise.
    """

    limit: Decimal | None
    extra: Decimal
    spent: Decimal
    reserved: Decimal
    remaining: Decimal | None
    overpaid: Decimal
    usd_per_credit: Decimal

    def total_of(self, amount: int) -> Decimal:
        """Convert millicredits that include the window's spending, such as a forecast."""
        return to_usd(amount, self.usd_per_credit) + self.overpaid


def in_dollars(balance: Balance, rates: RateHistory, now: datetime) -> Dollars:
    """Convert a balance, so that its parts add up to its limit. `rates` is the `budget_rate_history`."""
    rate = rates.at(now)
    overpaid = _paid_above_current_rate(str(balance.key), balance.window, rates, now)
    spent = to_usd(balance.spent, rate) + overpaid
    reserved = to_usd(balance.reserved, rate)
    extra = to_usd(balance.extra, rate)
    if balance.extra_usd is not None and from_usd(balance.extra_usd, rate) == balance.extra:
        extra = balance.extra_usd
    if balance.amount is None or balance.remaining is None:
        return Dollars(None, extra, spent, reserved, None, overpaid, rate)
    limit = balance.usd
    if limit is None:
        limit = max(Decimal(0), to_usd(balance.amount, rate) + overpaid)
    remaining = limit + extra - spent - reserved
    usable = to_usd(balance.remaining, rate)
    # They differ by more than rounding if the budget is overspent, or is about to be converted at a new price.
    if not usable or abs(remaining - usable) > to_usd(ROUNDING_LOSS, rate):
        remaining = usable
    return Dollars(limit, extra, spent, reserved, remaining, overpaid, rate)


def apply_current_rate(settings: Settings, now: datetime) -> bool:
    """Convert all dollar limits and increases at the current price. Return True if any of them changed.

    A process without the budget setting may lack the price settings too, so it never raises what can be spent now.
    """
    rate, zone = settings.prices_at(now).usd_per_credit, settings.budget_timezone
    changes = [
        reprice(rate, now=now, zone=zone),
        _reprice_increases(rate, now, zone, may_raise=settings.budget_is_set),
        settings.budget_is_set and _reprice_open_windows(budget_rate_history(settings), now, zone),
    ]
    return any(changes)


_USD_LIMITS: Final[Prepared[Budget]] = Prepared(lambda: Budget.select().where(Budget.usd.is_null(False)))


def reprice(usd_per_credit: Decimal, *, now: datetime, zone: ZoneInfo) -> bool:
    """Convert dollar limits to credits. Return True if any limit changed. An open window's limit is only lowered."""
    with reading():
        rows = _USD_LIMITS.rows()
    changed = False
    for row in rows:
        amount = from_usd(Decimal(row.usd or 0), usd_per_credit)
        if amount == row.amount:
            continue
        unchanged = (Budget.budget == row.budget) & (Budget.usd == row.usd) & (Budget.amount == row.amount)
        with transaction():
            # Skip the budget if its limit was changed concurrently.
            if Budget.update(amount=amount).where(unchanged).execute():
                is_open = _is_open_window(row.budget, now, zone)
                BudgetWindow.update(amount=amount).where(is_open, BudgetWindow.amount > amount).execute()
                changed = True
    return changed


_USD_INCREASES: Final[Prepared[Budget]] = Prepared(
    lambda now: Budget.select().where(Budget.extra_usd.is_null(False), Budget.extra_until > now), Budget.extra_until
)


def _reprice_increases(usd_per_credit: Decimal, now: datetime, zone: ZoneInfo, *, may_raise: bool) -> bool:
    with reading():
        rows = _USD_INCREASES.rows(now)
    changed = False
    for row in rows:
        extra = from_usd(Decimal(row.extra_usd or 0), usd_per_credit)
        if extra == row.extra or (extra > row.extra and not may_raise):
            continue
        unchanged = (Budget.budget == row.budget) & (Budget.extra_usd == row.extra_usd)
        with transaction():
            if Budget.update(extra=extra).where(unchanged).execute():
                BudgetWindow.update(extra=extra).where(_is_open_window(row.budget, now, zone)).execute()
                changed = True
    return changed


def _is_open_window(budget: str, now: datetime, zone: ZoneInfo) -> Any:
    current = window_at(parse_budget_key(budget).period, now, zone)
    return (BudgetWindow.budget == budget) & (BudgetWindow.window_name >= current.name)


def _usd_windows(day: Any, month: Any) -> Any:
    query = Budget.select(Budget.budget, Budget.usd, BudgetWindow.window_name, BudgetWindow.amount)
    query = query.join(BudgetWindow, on=BudgetWindow.budget == Budget.budget)
    return query.where(Budget.usd.is_null(False), BudgetWindow.window_name.in_([day, month])).tuples()


_USD_WINDOWS: Final[Prepared[tuple[str, str, str, int]]] = Prepared(
    _usd_windows, BudgetWindow.window_name, BudgetWindow.window_name
)


def _reprice_open_windows(rates: RateHistory, now: datetime, zone: ZoneInfo) -> bool:
    """Give each current window the credits that it has spent, and those that its remaining dollars buy."""
    windows = {window.name: window for window in (window_at(period, now, zone) for period in Period)}
    with reading():
        rows = _USD_WINDOWS.rows(*windows)
    changed = False
    for budget, usd, window_name, stored_amount in rows:
        overpaid = _paid_above_current_rate(budget, windows[window_name], rates, now)
        amount = Millicredits(max(0, from_usd(Decimal(usd) - overpaid, rates.at(now))))
        if amount == stored_amount:
            continue
        with transaction():
            # This locks the budget, and skips it if its limit was changed concurrently.
            if Budget.update(usd=usd).where(Budget.budget == budget, Budget.usd == usd).execute():
                is_window = (BudgetWindow.budget == budget) & (BudgetWindow.window_name == window_name)
                BudgetWindow.update(amount=amount, exhausted_at=None).where(is_window).execute()
                changed = True
    return changed


def _paid_above_current_rate(budget: str, window: Window, rates: RateHistory, now: datetime) -> Decimal:
    """Return how many dollars more a window's spending cost than it would now. Negative after a price rise."""
    overpaid = Decimal(0)
    for starts_at, ends_at, rate in rates.earlier_periods(window.starts_at, now):
        query = LedgerEntry.select(fn.COALESCE(fn.SUM(LedgerEntry.spent_change), 0)).where(
            LedgerEntry.budget == budget,
            LedgerEntry.window_name == window.name,
            LedgerEntry.at >= starts_at,
            LedgerEntry.at < ends_at,
        )
        with reading():
            overpaid += to_usd(int(query.scalar()), rate - rates.at(now))
    return overpaid
