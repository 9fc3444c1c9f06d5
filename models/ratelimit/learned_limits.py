"""Loads what is known about the account's limits, and reads the calls from which more is learned."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final

from peewee import fn

from domain.ratelimit.account import SHARED, Account, Lesson, shortest_window_s
from domain.ratelimit.learning import HISTORY, Call, CallHistory, Learned
from domain.ratelimit.policy import PUBLISHED, CallOutcome, EndpointGroup, Limits
from domain.settings import Rate
from models.db.compiled_queries import Prepared
from models.ratelimit.overrides import effective_limits
from models.service_tables import Permit, RateLimitState

SMALL_PLAN_HISTORY: Final = 200
"""Enough calls to see whether a minute had few."""


def load_account(
    configured: Limits, rows: Mapping[str, RateLimitState], published: Mapping[EndpointGroup, Rate] = PUBLISHED
) -> Account:
    """Combine the configured limits with the overrides and the learned limits in `rows`."""
    limits = effective_limits(configured, rows)
    learned = {name: _load(rows[name], shortest_window_s(limits, name)) for name in (*EndpointGroup, SHARED)}
    return Account(limits, learned, published)


def _load(row: RateLimitState, shortest_s: int) -> Learned:
    """Read what was learned from a row.

    A learned limit applies whatever is configured. A count of successes applies only to its own window.
    """
    if row.proven is None or row.window_s is None or (row.ceiling is None and row.window_s != shortest_s):
        return Learned.initial(shortest_s)
    return Learned(row.ceiling, row.cut_at, row.proven, row.window_s, row.refused_at, row.retest_at, row.retests)


def learn_from_successes(account: Account, now: datetime) -> dict[str, Learned]:
    """What the latest successful calls change, by the name of the limit."""
    changes = {}
    for name in account.learning_from_successes(now):
        before = account.learned[name]
        after = account.after_success(name, _count_last_window(name, timedelta(seconds=before.window_s)), now)
        if after != before:
            changes[name] = after
    return changes


def learn_from_refusal(account: Account, group: EndpointGroup, started_at: datetime, now: datetime) -> Lesson:
    """What the 429 for a call that began at `started_at` shows. The call must have been recorded."""
    two_windows = 2 * max(rate.count for rate in account.limits.groups[group])
    own = read_history(group, two_windows + SMALL_PLAN_HISTORY, now)
    everything = read_history(None, SMALL_PLAN_HISTORY, now)
    return account.after_refusal(group, own, everything, started_at, now)


def read_history(group: EndpointGroup | None, limit: int, now: datetime) -> CallHistory:
    """The latest `limit` accepted or refused calls of one group, or of all groups."""
    answered = Permit.outcome.in_([CallOutcome.OK, CallOutcome.BUSY])
    query: Any = Permit.select(Permit.group, Permit.used_at, Permit.done_at, Permit.outcome)
    query = query.where(answered, Permit.done_at > now - HISTORY)
    if group is not None:
        query = query.where(Permit.group == group)
    latest = list(query.order_by(Permit.done_at.desc()).limit(limit).tuples())
    calls = [
        Call(EndpointGroup(name), used_at, done_at, outcome == CallOutcome.BUSY)
        for name, used_at, done_at, outcome in reversed(latest)
    ]
    return CallHistory(calls, now)


def _count_last_window(name: str, window: timedelta) -> int:
    """How many successful calls lay wholly inside the window that ended with the latest one."""
    groups = list(EndpointGroup) if name == SHARED else [name]
    ends = [last[0] for group in groups if (last := _LAST_SUCCESS.first(group)) is not None]
    if not ends:
        return 0
    until = max(ends)
    return sum(_SUCCESSES.rows(group, until - window, until)[0][0] for group in groups)


def _select_successes(group: Any, *columns: Any) -> Any:
    # The IS NOT NULL lets SQLite use the index of ended calls.
    is_success = (Permit.outcome == CallOutcome.OK) & Permit.done_at.is_null(False)
    return Permit.select(*columns).where(Permit.group == group, is_success).tuples()


_LAST_SUCCESS: Final[Prepared[tuple[datetime]]] = Prepared(
    lambda group: _select_successes(group, Permit.done_at).order_by(Permit.done_at.desc()).limit(1), Permit.group
)
_SUCCESSES: Final[Prepared[tuple[int]]] = Prepared(
    lambda group, since, until: _select_successes(group, fn.COUNT(Permit.permit_id)).where(
        Permit.done_at > since, Permit.done_at <= until, Permit.used_at > since
    ),
    *(Permit.group, Permit.used_at, Permit.done_at),
)
