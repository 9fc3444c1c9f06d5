"""Learns an account's real rate limits from the provider's 429 responses. Pure functions.

A 429 says nothing about the limit: not its size, its window, its algorithm or the routes that share it. So:

1. A single 429 only pauses the route. A second one soon afterwards confirms a limit.
2. The limit is the number of calls that the provider has just accepted in one window. If the refusals outlast that
   window, the provider's window is longer. If they hit several routes at little traffic, the routes share the limit.
3. The limit is held for a while. Further refusals lower it, because a token bucket or a fixed window can accept twice
   its limit in a burst.
4. Then it is lifted, as a test. If the provider refuses again, the next hold is longer. If not, it is forgotten.
"""

from bisect import bisect_right, insort
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from math import ceil
from typing import Final

from domain.ratelimit.policy import INITIAL_SAFE_COUNT, EndpointGroup
from domain.settings import Rate

MAX_LEARNING_WINDOW_S: Final = 10
"""The length of the provider's own window."""
MINUTE_S: Final = 60
LONGER_WINDOWS_S: Final = (5, MAX_LEARNING_WINDOW_S, MINUTE_S)
"""The windows that the provider has been known to use."""
SMALL_PLAN_CALLS: Final = range(10, 61)
"""Accepted calls in a minute that suggest the free plan's 20. Only then is a limit per minute, or shared, assumed."""
MIN_CALLS_PER_S: Final = 0.25
"""No limit is learned that is much lower than the free plan's. The pauses deal with whatever refuses more."""
SHARED_REFUSALS: Final = 4
"""How many refusals in a row, on several routes, show that the routes share a limit."""
HISTORY: Final = timedelta(seconds=MINUTE_S * 1.25)
"""How far back a refusal's `CallHistory` must reach."""
CONFIRM_WITHIN: Final = timedelta(seconds=20)
FIRST_HOLD: Final = timedelta(seconds=30)
HOLD_GROWTH: Final = 4
MAX_HOLD: Final = timedelta(minutes=30)
FORGET_AFTER: Final = timedelta(minutes=1)
DEFAULT_PAUSE_S: Final = 1.0
"""The first pause after a 429 without `Retry-After`. It doubles while the refusals go on."""
MAX_BACKOFF_S: Final = 10.0
MAX_PAUSE_S: Final = 3600.0
"""The longest `Retry-After` that is obeyed."""


@dataclass(frozen=True)
class Call:
    """A call that the provider accepted, or refused with a 429."""

    group: EndpointGroup
    started_at: datetime
    ended_at: datetime
    is_refused: bool


class CallHistory:
    """The recent calls of one group or of all groups, in the order in which they ended."""

    def __init__(self, calls: Sequence[Call], now: datetime) -> None:
        self._accepted = [call for call in calls if not call.is_refused]
        self._now = now
        # By start, since a slow call that ends now was accepted long before the refusals.
        self.last_accepted_at = max((call.started_at for call in self._accepted), default=now - HISTORY)
        self.refusals_in_a_row = [call for call in calls if call.is_refused and call.ended_at >= self.last_accepted_at]

    @property
    def refused_for_s(self) -> float:
        """How long the provider has been refusing every call."""
        if not self.refusals_in_a_row:
            return 0.0
        return (self._now - self.refusals_in_a_row[0].ended_at).total_seconds()

    @property
    def suggests_small_plan(self) -> bool:
        return self.busiest(MINUTE_S) in SMALL_PLAN_CALLS

    def busiest(self, window_s: int) -> int:
        """The most accepted calls wholly inside one window that ended just before the refusals began, or since."""
        window = timedelta(seconds=window_s)
        since = self._now - timedelta(seconds=self.refused_for_s) - window / 4
        busiest = 0
        starts: list[datetime] = []
        for call in self._accepted:
            insort(starts, call.started_at)
            if call.ended_at > since:
                busiest = max(busiest, len(starts) - bisect_right(starts, call.ended_at - window))
        ending_now = len(starts) - bisect_right(starts, self._now - window)
        return max(busiest, ending_now)


@dataclass(frozen=True)
class Learned:
    """What the provider's responses have shown about the limit of one group, or of all groups together.

    Args:
        ceiling: the calls that the provider accepts in `window_s`, or None if no limit was confirmed.
        cut_at: when the ceiling was last set.
        proven: the most calls that have succeeded in one window since the last 429.
        refused_at: the time of that 429.
        retest_at: the ceiling is held until then.
        retests: how many tests in a row have found the limit still there.
    """

    ceiling: int | None
    cut_at: datetime | None
    proven: int
    window_s: int
    refused_at: datetime | None = None
    retest_at: datetime | None = None
    retests: int = 0

    @classmethod
    def initial(cls, window_s: int) -> Learned:
        return cls(None, None, INITIAL_SAFE_COUNT, window_s)

    def held_rate(self, now: datetime) -> Rate | None:
        """The learned limit, while it is enforced."""
        if self.ceiling is None or self.retest_at is None or now >= self.retest_at:
            return None
        return Rate(self.ceiling, self.window_s)

    @property
    def is_limited(self) -> bool:
        """Whether a limit was learned, and no test has exceeded it."""
        return self.ceiling is not None and self.proven <= self.ceiling

    @property
    def limits(self) -> list[Rate]:
        """The learned limit, unless there is none or a test has exceeded it."""
        return [Rate(self.ceiling, self.window_s)] if self.ceiling and self.is_limited else []

    def safe_rate(self, now: datetime, *, trusted: bool) -> Rate | None:
        """The rate known to be safe, or None if the configured limit is trusted and has drawn no 429 lately."""
        if trusted and self.ceiling is None and self.refused_at is None:
            return None
        is_doubtful = self.held_rate(now) is not None or self._was_just_refused(now)
        # Whatever its algorithm, a provider that has accepted a burst accepts half of it in every window.
        return Rate(max(1, self.proven // 2 if is_doubtful else self.proven), self.window_s)

    def after_success(self, succeeded: int, now: datetime, shortest_window_s: int) -> Learned:
        """Learn that `succeeded` calls succeeded within one window, and forget refusals that were not repeated."""
        if self.held_rate(now) is not None:
            return self
        learned = replace(self, proven=max(self.proven, succeeded))
        quiet_since = max(filter(None, (self.refused_at, self.retest_at, self.cut_at)), default=None)
        if quiet_since is None or now - quiet_since < FORGET_AFTER or learned.is_limited:
            return learned
        proven = learned.proven * shortest_window_s // self.window_s
        return Learned(None, None, max(proven, INITIAL_SAFE_COUNT), shortest_window_s)

    def after_refusal(self, history: CallHistory, started_at: datetime, now: datetime) -> Learned:
        """Learn from a 429 for a call that began at `started_at`. Calls that were in progress together count once."""
        if self.refused_at is not None and started_at <= self.refused_at:
            return self
        window_s = self._window_for(history)
        accepted = history.busiest(window_s)
        proven = max(1, history.busiest(self.window_s))
        refused = replace(self, refused_at=now, proven=min(proven, self.ceiling or proven))
        # Without an accepted call, the refusals are an outage and show no limit.
        if not self._was_just_refused(now) or not accepted:
            return refused
        if self.ceiling is None or self.cut_at is None or window_s != self.window_s:
            return replace(refused, window_s=window_s)._hold(accepted, now, retests=0)
        if self.held_rate(now) is None:
            return refused._hold_again(self.ceiling, self.cut_at, history, now)
        if history.last_accepted_at <= self.cut_at:
            return refused
        ceiling = max(self._lowest_ceiling, min(accepted, self.ceiling * 19 // 20))
        return replace(refused, ceiling=ceiling, proven=ceiling, cut_at=now)

    @property
    def _lowest_ceiling(self) -> int:
        return ceil(self.window_s * MIN_CALLS_PER_S)

    def _was_just_refused(self, now: datetime) -> bool:
        within = max(CONFIRM_WITHIN, 2 * timedelta(seconds=self.window_s))
        if self.held_rate(now) is not None:
            # A ceiling that is slightly too high draws a 429 only now and then.
            within *= 3
        return self.refused_at is not None and now - self.refused_at <= within

    def _window_for(self, history: CallHistory) -> int:
        """The shortest window that can explain how long the refusals have lasted."""
        window_s = self.window_s
        for longer_s in LONGER_WINDOWS_S:
            is_plausible = longer_s < MINUTE_S or history.suggests_small_plan
            if window_s < longer_s and window_s <= history.refused_for_s and is_plausible:
                window_s = longer_s
        return window_s

    def _hold_again(self, ceiling: int, cut_at: datetime, history: CallHistory, now: datetime) -> Learned:
        """Restore a learned limit, after its test has met a refusal."""
        accepted = history.busiest(self.window_s)
        hold = self._hold_duration(self.retests)
        if self.retest_at is None or self.retest_at - cut_at < hold / 3:
            # The refusals went on at the lower rate, so the rate may not be their cause.
            return self._hold(min(accepted, 2 * ceiling), now, retests=max(0, self.retests - 1))
        # A burst of twice the ceiling fits the same limit. After the longest hold, measure again even so.
        burst_s = MINUTE_S if history.suggests_small_plan else self.window_s
        is_same_limit = history.busiest(burst_s) <= 2 * (ceiling + 1) * burst_s / self.window_s
        if hold == MAX_HOLD:
            return self._hold(min(accepted, 2 * ceiling) if is_same_limit else accepted, now, retests=self.retests)
        return self._hold(ceiling if is_same_limit else accepted, now, retests=self.retests + 1)

    def _hold(self, ceiling: int, now: datetime, *, retests: int) -> Learned:
        ceiling = max(ceiling, self._lowest_ceiling)
        retest_at = now + self._hold_duration(retests)
        return replace(self, ceiling=ceiling, proven=ceiling, cut_at=now, retest_at=retest_at, retests=retests)

    def _hold_duration(self, retests: int) -> timedelta:
        first = max(FIRST_HOLD, 2 * timedelta(seconds=self.window_s))
        return min(first * int(HOLD_GROWTH**retests), MAX_HOLD)


def shows_shared_limit(shared: Learned, everything: CallHistory) -> bool:
    """Whether a 429 comes from one small limit over all routes, as on the free plan."""
    if shared.ceiling is not None:
        return everything.busiest(MINUTE_S) <= SMALL_PLAN_CALLS[-1]
    refusals = everything.refusals_in_a_row
    return (
        len(refusals) >= SHARED_REFUSALS
        and len({call.group for call in refusals}) > 1
        and everything.refused_for_s >= DEFAULT_PAUSE_S
        and everything.suggests_small_plan
    )


def learning_window_s(windows: Sequence[Rate]) -> int:
    """The shortest window for which a limit is learned."""
    return min([MAX_LEARNING_WINDOW_S, *(rate.seconds for rate in windows)])


def pause_s(retry_after_s: float | None, refused_for_s: float = 0.0) -> float:
    """How long to pause after a 429, in seconds."""
    if retry_after_s is None:
        return min(max(refused_for_s, DEFAULT_PAUSE_S), MAX_BACKOFF_S)
    return min(max(retry_after_s, 0.0), MAX_PAUSE_S)
