"""Tracks which budget alerts were sent, so that each is sent once per window."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Any, Final

from peewee import Case

from domain.money.budgets import BudgetKey, parse_budget_key, reached_thresholds
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.money.ledger import Refusal, limit_at
from models.tables import BudgetWindow


@dataclass(frozen=True)
class Crossed:
    """A window that has reached thresholds (`percents`, ascending) not yet reported. Amounts are millicredits."""

    key: BudgetKey
    window_name: str
    percents: Sequence[int]
    limit: int
    reserved: int
    spent: int


def is_any_crossed(thresholds: Sequence[int], window_names: Sequence[str], now: datetime) -> bool:
    """True if a threshold was reached and not yet reported."""
    with reading():
        return bool(thresholds) and bool(_crossed(thresholds, window_names, now))


def claim_crossed(thresholds: Sequence[int], window_names: Sequence[str], now: datetime) -> list[Crossed]:
    """Claim the unreported thresholds, so that no other process reports them. Call it in a transaction."""
    claimed = []
    for row in _crossed(thresholds, window_names, now):
        passed = reached_thresholds(thresholds, row["reserved"] + row["spent"], row["limit"])
        percents = [percent for percent in passed if row["fired"] < percent]
        is_window = (BudgetWindow.budget == row["budget"]) & (BudgetWindow.window_name == row["window_name"])
        updated = BudgetWindow.update(fired=percents[-1]).where(is_window, BudgetWindow.fired == row["fired"]).execute()
        if updated:
            key = parse_budget_key(row["budget"])
            claimed.append(
                Crossed(key, row["window_name"], percents, row["limit"], row["reserved"], row["spent"]),
            )
    return claimed


def is_unreported(refusal: Refusal) -> bool:
    """True if the window's exhaustion has not been reported since its limit last changed."""
    with reading():
        return _UNREPORTED.first(str(refusal.key), refusal.window.name) is not None


def claim_exhausted(refusal: Refusal, now: datetime) -> bool:
    """Claim the report of a window's exhaustion. Returns False if another process has claimed it."""
    with transaction():
        is_unclaimed = _unreported(str(refusal.key), refusal.window.name)
        return bool(BudgetWindow.update(exhausted_at=now).where(is_unclaimed).execute())


def _unreported(budget: Any, window_name: Any) -> Any:
    is_window = (BudgetWindow.budget == budget) & (BudgetWindow.window_name == window_name)
    return is_window & BudgetWindow.exhausted_at.is_null()


_UNREPORTED: Final[Prepared[Any]] = Prepared(
    lambda budget, name: BudgetWindow.select(BudgetWindow.fired).where(_unreported(budget, name)).tuples(),
    BudgetWindow.budget,
    BudgetWindow.window_name,
)


def _crossed(thresholds: Sequence[int], window_names: Sequence[str], now: datetime) -> list[dict[str, Any]]:
    return _crossing(tuple(sorted(thresholds)), len(window_names)).rows(now, *window_names)


@cache
def _crossing(thresholds: tuple[int, ...], windows: int) -> Prepared[dict[str, Any]]:
    """A query for windows with unreported thresholds, given a time and `windows` window names."""

    def make(now: Any, *window_names: Any) -> Any:
        limit = limit_at(now)
        next_threshold = Case(None, [(BudgetWindow.fired < percent, percent) for percent in thresholds])
        is_crossed = (BudgetWindow.reserved + BudgetWindow.spent) * 100 >= limit * next_threshold
        columns = (BudgetWindow.budget, BudgetWindow.window_name, BudgetWindow.fired, BudgetWindow.reserved)
        query = BudgetWindow.select(*columns, BudgetWindow.spent, limit.alias("limit"))
        is_current = BudgetWindow.window_name.in_(window_names)
        return query.where(is_current, limit > 0, is_crossed).order_by(BudgetWindow.budget).dicts()

    return Prepared(make, BudgetWindow.extra_until, *[BudgetWindow.window_name] * windows)
