"""Circuit breaker state, shared by all processes. Every change is made under the limiter's lock."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from domain.ratelimit.breaker import (
    MAX_SAMPLE,
    PROBE_PAUSE,
    PROBE_TIMEOUT,
    WINDOW,
    Breaker,
    BreakerState,
    CallSample,
    trip_reason,
)
from domain.ratelimit.policy import CallOutcome, EndpointGroup, Opening
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.ratelimit.overrides import read_rows
from models.service_tables import Permit, RateLimitState

_COLUMNS = {
    "opened_at": "broken_at",
    "probe_at": "probe_at",
    "openings": "openings",
    "why": "broken_why",
    "recovered_at": "recovered_at",
    "refused_key": "refused_key",
}


@dataclass(frozen=True)
class BreakerChange:
    """A breaker opened or closed."""

    group: EndpointGroup
    before: Breaker
    after: Breaker
    at: datetime


@dataclass(frozen=True)
class EndpointStatus:
    """The circuit breaker of one group."""

    group: EndpointGroup
    state: BreakerState
    breaker: Breaker

    @property
    def is_outage(self) -> bool:
        """True if uploads or create calls have stopped. A rejected API key does not count: an operator must fix it."""
        is_for_sending = self.group in {EndpointGroup.UPLOAD, EndpointGroup.CREATE}
        return is_for_sending and self.state is not BreakerState.CLOSED and self.breaker.refused_key is None

    def blocks_calls(self, now: datetime) -> bool:
        """True if the breaker is open and either no probe is due yet or one is in progress."""
        probe_at = self.breaker.probe_at
        return self.state is BreakerState.HALF_OPEN or (
            self.state is BreakerState.OPEN and probe_at is not None and now < probe_at
        )


def load_breaker(row: RateLimitState) -> Breaker:
    return Breaker(**{field: getattr(row, column) for field, column in _COLUMNS.items()})


def list_breakers(now: datetime) -> list[EndpointStatus]:
    """Return the breaker of every group."""
    with reading():
        rows = read_rows()
        return [_status(group, rows[group], now) for group in EndpointGroup]


def _status(group: EndpointGroup, row: RateLimitState, now: datetime) -> EndpointStatus:
    breaker = load_breaker(row)
    return EndpointStatus(group, breaker.state(is_probed=breaker.is_open and _is_probed(row, now)), breaker)


def next_probe(row: RateLimitState, now: datetime) -> Opening | None:
    """Return when the next probe may be sent, or None if the breaker is closed."""
    breaker = load_breaker(row)
    if breaker.probe_at is None:
        return None
    if _is_probed(row, now):
        return Opening(now + PROBE_PAUSE, breaker.cause)
    return Opening(breaker.probe_at, breaker.cause)


def begin_probe(row: RateLimitState, permit_id: int) -> None:
    """Record that this permit's call is the probe."""
    RateLimitState.update(probe=permit_id).where(RateLimitState.name == row.name).execute()


def record_outcome(
    rows: Mapping[str, RateLimitState],
    permit: Permit,
    outcome: CallOutcome,
    *,
    error: str,
    key_id: str,
    slow: timedelta,
    now: datetime,
) -> list[BreakerChange]:
    """Update the breakers after a call has ended.

    Args:
        error: the provider's message, if it rejected the API key.
        key_id: identifies the API key that the call used.
        slow: the duration above which a call counts as slow.
    """
    group = EndpointGroup(permit.group)
    before = load_breaker(rows[group])
    if outcome is CallOutcome.REFUSED:
        return list(_update(rows, EndpointGroup, lambda breaker: breaker.opened(error, now, refused_key=key_id), now))
    assert permit.used_at is not None
    assert permit.done_at is not None
    is_bad = outcome is CallOutcome.FAILED or permit.done_at - permit.used_at > slow
    if not before.is_open:
        return trip(rows, group, slow, now) if is_bad else []
    if outcome is CallOutcome.UNKNOWN or (before.opened_at is not None and permit.used_at < before.opened_at):
        return []
    if outcome is CallOutcome.FAILED:
        was_probe = permit.permit_id == rows[group].probe
        return list(_update(rows, [group], lambda breaker: breaker.opened(before.why, now), now)) if was_probe else []
    # A rejected key opens every breaker, so one good response closes them all.
    groups = [name for name in EndpointGroup if name is group or rows[name].refused_key is not None]
    return close(rows, groups, now)


def trip(
    rows: Mapping[str, RateLimitState], group: EndpointGroup, slow: timedelta, now: datetime
) -> list[BreakerChange]:
    """Open a closed breaker if too many recent calls failed or were slow."""
    why = trip_reason(_recent_calls(group, rows[group], slow, now))
    return [] if why is None else list(_update(rows, [group], lambda breaker: breaker.opened(why, now), now))


def close(rows: Mapping[str, RateLimitState], groups: Sequence[EndpointGroup], now: datetime) -> list[BreakerChange]:
    """Close the open breakers of these groups."""
    still_open = [group for group in groups if rows[group].broken_at is not None]
    return list(_update(rows, still_open, lambda breaker: breaker.closed(now), now))


def _update(rows: Mapping[str, RateLimitState], groups: Any, change: Any, now: datetime) -> Iterator[BreakerChange]:
    for group in groups:
        before = load_breaker(rows[group])
        after: Breaker = change(before)
        values = {_COLUMNS[field]: value for field, value in asdict(after).items()}
        RateLimitState.update(probe=None, **values).where(RateLimitState.name == group).execute()
        yield BreakerChange(group, before, after, now)


def _is_probed(row: RateLimitState, now: datetime) -> bool:
    return (
        row.probe is not None
        and Permit.select()
        .where(Permit.permit_id == row.probe, Permit.used_at > now - PROBE_TIMEOUT, Permit.done_at.is_null())
        .exists()
    )


def _recent_calls(group: EndpointGroup, row: RateLimitState, slow: timedelta, now: datetime) -> list[CallSample]:
    """The latest finished calls, plus unfinished calls that are already slow."""
    since = row.recovered_at or _EPOCH
    latest = _ENDED.rows(group, since, now - WINDOW)
    calls = [
        CallSample(outcome == CallOutcome.FAILED, done_at - used_at > slow) for outcome, used_at, done_at in latest
    ]
    return [CallSample(False, True)] * len(_HANGING.rows(group, since, now - slow)) + calls


def _begun(group: Any, since: Any) -> Any:
    return (
        Permit.select(Permit.outcome, Permit.used_at, Permit.done_at)
        .where(Permit.group == group, Permit.used_at > since)
        .tuples()
    )


def _ended(group: Any, since: Any, after: Any) -> Any:
    counted = Permit.outcome.in_([CallOutcome.OK, CallOutcome.BUSY, CallOutcome.FAILED])
    return _begun(group, since).where(Permit.done_at > after, counted).order_by(Permit.done_at.desc()).limit(MAX_SAMPLE)


_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_ENDED: Final[Prepared[tuple[str, datetime, datetime]]] = Prepared(_ended, Permit.group, Permit.used_at, Permit.done_at)
_HANGING: Final[Prepared[Any]] = Prepared(
    lambda group, since, before: _begun(group, since).where(Permit.done_at.is_null(), Permit.used_at < before),
    *(Permit.group, Permit.used_at, Permit.used_at),
)
