"""Forecast a window's total spending, with an uncertainty range. Units are days and millicredits.

Past days are the last complete days, at most seven, starting from the first with any spending.

Today's rate is ``(today + mean(past) / 4) / (elapsed + 1/4)``, so the past dominates in the morning and today's
spending in the evening. Without past days, it is today's spending divided by the elapsed time (at least an hour). The
rest of today runs at that rate, and later days at the mean of the past days and today's expected total.

The daily deviation is that of the past days (a whole day's spending if there are fewer than two), and at least a tenth
of a day's spending. For ``L`` remaining and ``n`` observed days, the total deviation is ``daily * sqrt(L + L * L /
n)``, which covers both daily variation and error in the rate. `low` and `high` are 1.28 deviations away (an 80%
interval), but never below the amount already spent or reserved.

No amount exceeds what the limits allow. `reaches_limit_at` says when demand reaches the window's limit.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import dropwhile
from math import inf, sqrt
from statistics import fmean, stdev
from typing import Final

from domain.money.amounts import Millicredits
from domain.money.budgets import Window

WEEK_DAYS: Final = 7
PRIOR_DAYS: Final = 0.25
"""The weight of the past days' mean in today's rate, in days."""
MIN_ELAPSED_DAYS: Final = 1 / 24
MIN_DEVIATION: Final = 0.1
Z_80_PERCENT: Final = 1.2816
STOPPED_WORK: Final = "Work has stopped, because the next job costs more than remains."
_DAY: Final = timedelta(days=1)


@dataclass(frozen=True)
class Forecast:
    """A window's expected total, in millicredits.

    Args:
        low, high: the 80% interval.
        past_days: the number of complete days observed, 0 to 7.
        reaches_limit_at: when spending is expected to reach the limit; None if not within the window.
        has_stopped_work: a job already waits for the limit, although some of it remains.
    """

    expected: Millicredits
    low: Millicredits
    high: Millicredits
    past_days: int
    reaches_limit_at: datetime | None = None
    has_stopped_work: bool = False


@dataclass(frozen=True)
class _SpendRate:
    """Millicredits per day: for the rest of today, for later days, and the daily standard deviation."""

    today: float
    later: float
    deviation: float


def forecast(
    committed: int,
    today: int,
    past: Sequence[int],
    *,
    day: Window,
    window: Window,
    now: datetime,
    limit: int | None = None,
    ceiling: int | None = None,
) -> Forecast:
    """Forecast a window's total by the method in the module docstring.

    Args:
        committed: spent plus reserved in the window so far.
        today: spent plus reserved since the day began.
        past: spent on each earlier day, oldest first.
        day: the day that contains `now`.
        window: that day or its month.
        limit: the window's limit; None means unlimited.
        ceiling: the highest total that other limits allow, such as a daily one in a month.
    """
    history = list(dropwhile(lambda spent: not spent, past))[-WEEK_DAYS:]
    elapsed = min(max((now - day.starts_at) / (day.ends_at - day.starts_at), 0.0), 1.0)
    later_days = max(0, round((window.ends_at - day.ends_at) / _DAY))
    rate = _estimate_rate(today, history, elapsed)
    rest = rate.today * (1 - elapsed) + rate.later * later_days
    remaining_days, observed_days = 1 - elapsed + later_days, max(len(history) + elapsed, MIN_ELAPSED_DAYS)
    spread = Z_80_PERCENT * rate.deviation * sqrt(remaining_days + remaining_days * remaining_days / observed_days)
    allowed = min((amount for amount in (limit, ceiling) if amount is not None), default=inf)
    room = max(0, allowed - committed)
    reaches_limit_at = None
    if limit is not None and limit == allowed:
        reaches_limit_at = _limit_reached_at(limit - committed, rate, day, window, now)
    return Forecast(
        expected=_millicredits(committed + min(room, rest)),
        low=_millicredits(committed + min(room, max(0.0, rest - spread))),
        high=_millicredits(committed + min(room, rest + spread)),
        past_days=len(history),
        reaches_limit_at=reaches_limit_at,
    )


def _estimate_rate(today: int, past: Sequence[int], elapsed: float) -> _SpendRate:
    if past:
        mean = fmean(past)
        today_rate = (today + mean * PRIOR_DAYS) / (elapsed + PRIOR_DAYS)
    else:
        today_rate = today / max(elapsed, MIN_ELAPSED_DAYS)
    later = fmean([*past, today + today_rate * (1 - elapsed)])
    deviation = stdev(past) if len(past) > 1 else later
    return _SpendRate(today_rate, later, max(deviation, MIN_DEVIATION * later))


def _limit_reached_at(remaining: int, rate: _SpendRate, day: Window, window: Window, now: datetime) -> datetime | None:
    if remaining <= 0:
        return now
    left_today = rate.today * ((day.ends_at - now) / (day.ends_at - day.starts_at))
    if remaining < left_today:
        return now + (day.ends_at - day.starts_at) * (remaining / rate.today)
    days = (remaining - left_today) / rate.later if rate.later else inf
    return day.ends_at + _DAY * days if days < (window.ends_at - day.ends_at) / _DAY else None


def _millicredits(amount: float) -> Millicredits:
    return Millicredits(round(amount))
