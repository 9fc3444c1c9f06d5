"""Spending by hour and by day, read from totals that the database updates on each settlement (decision 0066)."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from itertools import batched
from typing import Any, Final
from uuid import UUID

from domain.money.budgets import BudgetScope, Window, hour_starts
from domain.reach import EVERYTHING, Reach
from models.db.database import reading
from models.service_tables import SettledSum

QUARTER_S: Final = 900
"""The seconds that one total covers. In every time zone, hours start on a UTC quarter hour."""
_CHUNK_SIZE: Final = 500


def spent_by_day(
    days: Sequence[Window], scope: BudgetScope, subjects: Collection[str], tenant: str = ""
) -> Mapping[str, Sequence[int]]:
    """Return the millicredits settled per subject on each of the consecutive `days`, optionally in one tenant."""
    where = [SettledSum.scope == scope]
    if tenant:
        where.append(SettledSum.tenant == tenant)
    stored = {UUID(subject).hex if scope is BudgetScope.USER else subject: subject for subject in subjects}
    bounds = [*(day.starts_at for day in days), days[-1].ends_at]
    totals: dict[str, list[int]] = {}
    for chunk in batched(stored, _CHUNK_SIZE, strict=False):
        totals |= _sum_between(SettledSum.subject, bounds, *where, SettledSum.subject.in_(chunk))
    return {subject: totals.get(name, [0] * len(days)) for name, subject in stored.items()}


def spent_by_hour(day: Window, reach: Reach = EVERYTHING) -> Mapping[str, Sequence[int]]:
    """Return the millicredits settled per tenant in each hour of a day."""
    where = [SettledSum.scope == (BudgetScope.TENANT if reach.user_id is None else BudgetScope.USER)]
    if reach.user_id is not None:
        where.append(SettledSum.subject == reach.user_id.hex)
    if reach.tenant is not None:
        where.append(SettledSum.tenant == reach.tenant)
    return _sum_between(SettledSum.tenant, [*hour_starts(day), day.ends_at], *where)


def _sum_between(key: Any, bounds: Sequence[datetime], *where: Any) -> dict[str, list[int]]:
    """Sum millicredits between consecutive bounds, grouped by `key`."""
    quarters = [int(bound.timestamp()) // QUARTER_S for bound in bounds]
    query: Any = SettledSum.select(key, SettledSum.quarter, SettledSum.amount)
    query = query.where(SettledSum.quarter >= quarters[0], SettledSum.quarter < quarters[-1], *where)
    totals: dict[str, list[int]] = defaultdict(lambda: [0] * (len(bounds) - 1))
    with reading():
        for name, quarter, amount in query.tuples():
            totals[name][bisect_right(quarters, quarter) - 1] += amount
    return dict(totals)
