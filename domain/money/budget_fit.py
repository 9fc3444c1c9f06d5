"""Whether what something costs fits the budgets, and when it would if not.

This looks ahead; it holds nothing. Only the ledger's UPDATE decides, and others may take what is free now.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Final
from zoneinfo import ZoneInfo

from domain.money.amounts import USD_PER_CREDIT, ZERO, Millicredits, format_credits_with_unit, format_usd, to_usd
from domain.money.budgets import BudgetKey, window_at

HORIZON: Final = timedelta(days=3653)
"""How far is looked ahead."""
MAX_STEPS: Final = 100_000
"""How many windows are looked into for all amounts together, which takes a second or so."""


@dataclass(frozen=True)
class BudgetCapacity:
    """What a budget allows.

    Args:
        amount: the limit of each window.
        extra: granted on top until `extra_until`.
        taken: held and spent in the current window.
    """

    key: BudgetKey
    amount: Millicredits
    used: Millicredits = ZERO
    extra: Millicredits = ZERO
    extra_until: datetime | None = None

    def limit_at(self, moment: datetime) -> Millicredits:
        """The limit in force at a moment."""
        has_extra = self.extra_until is not None and moment < self.extra_until
        return Millicredits(self.amount + (self.extra if has_extra else 0))


@dataclass(frozen=True)
class Fit:
    """What becomes of one amount.

    Args:
        fits: it could start now.
        starts_at: when it could start, if nothing else is ordered before; None is never.
        reason: one sentence that says why not now; empty if it fits.
    """

    fits: bool
    starts_at: datetime | None
    reason: str = ""


@dataclass
class BudgetProjection:
    """The budgets as they will be, one amount after the other.

    Args:
        rooms: every budget with a limit that applies.
    """

    budgets: Sequence[BudgetCapacity]
    now: datetime
    zone: ZoneInfo
    usd_per_credit: Decimal = USD_PER_CREDIT
    _used: dict[tuple[BudgetKey, str], int] = field(init=False)
    _lower_bounds: list[tuple[int, datetime]] = field(init=False, default_factory=list)
    """Amounts, each with the moment before which nothing of its size has room any more; both rise."""
    _steps: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self._used = {(budget.key, self._window_name(budget, self.now)): budget.used for budget in self.budgets}

    def allocate(self, amount: Millicredits) -> Fit:
        """When an amount could start after those that were placed before; it takes its part of those windows."""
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
        """What is no larger had no room before: windows only fill up."""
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
        if budget.key.is_private:
            return f"it costs {self._format_amount(amount)}, more than remains in {budget.key.description}"
        used = self._used.get((budget.key, self._window_name(budget, self.now)), 0)
        remaining = max(0, budget.limit_at(self.now) - used)
        return f"it costs {self._format_amount(amount)}, but {budget.key.description} has {self._format_amount(remaining)} remaining"

    def _explain_too_large(self, budget: BudgetCapacity, amount: int, moment: datetime) -> str:
        limit = "" if budget.key.is_private else f", which is {self._format_amount(budget.limit_at(moment))}"
        return f"it costs {self._format_amount(amount)}, more than the whole of {budget.key.description}{limit}"

    def _format_amount(self, amount: int) -> str:
        """Both units: a budget may be set in either, and two amounts may round to the same cent."""
        return f"{format_credits_with_unit(amount)} ({format_usd(to_usd(amount, self.usd_per_credit))})"


def _bound_amount(bound: tuple[int, datetime]) -> int:
    return bound[0]


def fit_all(
    amounts: Iterable[Millicredits],
    budgets: Sequence[BudgetCapacity],
    *,
    now: datetime,
    zone: ZoneInfo,
    usd_per_credit: Decimal = USD_PER_CREDIT,
) -> list[Fit]:
    """What becomes of each amount, in this order, each taking its part before the next one is looked at."""
    projection = BudgetProjection(budgets, now, zone, usd_per_credit)
    return [projection.allocate(amount) for amount in amounts]
