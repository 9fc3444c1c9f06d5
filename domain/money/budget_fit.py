"""Predict whether amounts fit the budgets now and, if not, when they will.

This reserves nothing. Only the ledger's UPDATE decides, and other jobs may use the remaining budget first.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Final
from zoneinfo import ZoneInfo

from domain.money.amounts import (
    ZERO,
    Millicredits,
    format_allowance,
    format_cost,
)
from domain.money.budgets import BudgetKey, window_at
from domain.reach import Reach

HORIZON: Final = timedelta(days=3653)
MAX_STEPS: Final = 100_000
"""The maximum number of windows examined for all amounts together, about one second of work."""


@dataclass(frozen=True)
class BudgetCapacity:
    """A budget's limit and usage, in millicredits.

    Args:
        amount: the limit per window.
        used: reserved plus spent in the current window.
        extra: a temporary increase that ends at `extra_until`.
        readers: the caller that reads why an amount does not fit.
    """

    key: BudgetKey
    amount: Millicredits
    used: Millicredits = ZERO
    extra: Millicredits = ZERO
    extra_until: datetime | None = None
    readers: Reach = field(kw_only=True)

    def limit_at(self, moment: datetime) -> Millicredits:
        has_extra = self.extra_until is not None and moment < self.extra_until
        return Millicredits(self.amount + (self.extra if has_extra else 0))


@dataclass(frozen=True)
class Fit:
    """The prediction for one amount.

    Args:
        fits: whether it could start now.
        starts_at: the earliest start if nothing else is submitted first; None means never.
        reason: why it cannot start now; empty if it fits.
        lacks_only_credits: the budgets have room, but the provider account has no credits.
    """

    fits: bool
    starts_at: datetime | None
    reason: str = ""
    lacks_only_credits: bool = False


@dataclass
class BudgetProjection:
    """Projects the usage of limited budgets as amounts are added one after another."""

    budgets: Sequence[BudgetCapacity]
    now: datetime
    zone: ZoneInfo
    usd_per_credit: Decimal
    _used: dict[tuple[BudgetKey, str], int] = field(init=False)
    _lower_bounds: list[tuple[int, datetime]] = field(init=False, default_factory=list)
    """(amount, time) pairs, ascending in both: nothing of that size or larger fits before that time."""
    _steps: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self._used = {(budget.key, self._window_name(budget, self.now)): budget.used for budget in self.budgets}

    def allocate(self, amount: Millicredits) -> Fit:
        """Find the earliest start after the amounts already allocated, and count the amount in those windows."""
        moment, reason = self.now, ""
        while moment <= self.now + HORIZON:
            self._steps += 1
            if self._steps > MAX_STEPS:
                return Fit(False, None, "too many documents are ahead of it to estimate a start time")
            blocking = [budget for budget in self.budgets if not self._fits(budget, amount, moment)]
            if not blocking:
                self._add_usage(amount, moment)
                self._record_lower_bound(amount, moment)
                return Fit(not reason, moment, reason)
            ends = {budget: window_at(budget.key.period, moment, self.zone).ends_at for budget in blocking}
            for budget, end in ends.items():
                if amount > budget.limit_at(end):
                    return Fit(False, None, self._explain_too_large(budget, amount, end))
            reason = reason or self._explain_delay(blocking[0], amount)
            moment = max(*ends.values(), self._lower_bound(amount))
        self._record_lower_bound(amount, moment)
        return Fit(False, None, "it does not fit in any budget period of the next ten years")

    def _lower_bound(self, amount: int) -> datetime:
        """The earliest time at which an amount may fit.

        Windows only fill up, so an amount cannot start earlier than a smaller or equal one did.
        """
        index = bisect_right(self._lower_bounds, amount, key=_bound_amount)
        return self._lower_bounds[index - 1][1] if index else self.now

    def _record_lower_bound(self, amount: int, moment: datetime) -> None:
        if moment <= self._lower_bound(amount):
            return
        first = last = bisect_left(self._lower_bounds, amount, key=_bound_amount)
        while last < len(self._lower_bounds) and self._lower_bounds[last][1] <= moment:
            last += 1
        self._lower_bounds[first:last] = [(amount, moment)]

    def _window_name(self, budget: BudgetCapacity, moment: datetime) -> str:
        return window_at(budget.key.period, moment, self.zone).name

    def _fits(self, budget: BudgetCapacity, amount: int, moment: datetime) -> bool:
        used = self._used.get((budget.key, self._window_name(budget, moment)), 0)
        return used + amount <= budget.limit_at(moment)

    def _add_usage(self, amount: int, moment: datetime) -> None:
        for budget in self.budgets:
            key = (budget.key, self._window_name(budget, moment))
            self._used[key] = self._used.get(key, 0) + amount

    def _explain_delay(self, budget: BudgetCapacity, amount: int) -> str:
        name = budget.key.description_for(budget.readers)
        if budget.key.hides_remainder_from(budget.readers):
            return f"it costs {self._format_amount(amount)}, more than remains in {name}"
        used = self._used.get((budget.key, self._window_name(budget, self.now)), 0)
        remaining = max(0, budget.limit_at(self.now) - used)
        cost, left = self._format_amount(amount), format_allowance(remaining, self.usd_per_credit)
        return f"it costs {cost}, but {name} has {left} remaining"

    def _explain_too_large(self, budget: BudgetCapacity, amount: int, moment: datetime) -> str:
        whole = format_allowance(budget.limit_at(moment), self.usd_per_credit)
        limit = "" if budget.key.is_private else f", which is {whole}"
        name = budget.key.description_for(budget.readers)
        return f"it costs {self._format_amount(amount)}, more than the whole of {name}{limit}"

    def _format_amount(self, amount: int) -> str:
        """Show both units: a budget may be set in either."""
        return format_cost(amount, self.usd_per_credit)


def _bound_amount(bound: tuple[int, datetime]) -> int:
    return bound[0]


def fit_all(
    amounts: Iterable[Millicredits],
    budgets: Sequence[BudgetCapacity],
    *,
    now: datetime,
    zone: ZoneInfo,
    usd_per_credit: Decimal,
) -> list[Fit]:
    """Predict each amount's start in order, counting the earlier amounts against the budgets."""
    projection = BudgetProjection(budgets, now, zone, usd_per_credit)
    return [projection.allocate(amount) for amount in amounts]
