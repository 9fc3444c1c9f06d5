"""Circuit breaker state, shared by all processes. Every change is made under the limiter's lock."""

from __future__ import annotations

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
from domain.ratelimit.policy import Opening, Outcome, Route
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.ratelimit.overrides import read_rows
from models.service_tables import Pace, Slot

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

    route: Route
    before: Breaker
    after: Breaker
    at: datetime


@dataclass(frozen=True)
class EndpointStatus:
    """The circuit breaker of one route."""

    route: Route
    state: BreakerState
    breaker: Breaker

    def blocks_calls(self, now: datetime) -> bool:
        """True if the breaker is open and either no probe is due yet or one is in progress."""
        probe_at = self.breaker.probe_at
        return self.state is BreakerState.HALF_OPEN or (
            self.state is BreakerState.OPEN and probe_at is not None and now < probe_at
        )


def load_breaker(row: Pace) -> Breaker:
    return Breaker(**{field: getattr(row, column) for field, column in _COLUMNS.items()})


def list_breakers(now: datetime) -> list[EndpointStatus]:
    """Return the breaker of every route."""
    with reading():
        rows = read_rows()
        return [_status(route, rows[route], now) for route in Route]


def _status(route: Route, row: Pace, now: datetime) -> EndpointStatus:
    breaker = load_breaker(row)
    return EndpointStatus(route, breaker.state(is_probed=breaker.is_open and _is_probed(row, now)), breaker)


def next_probe(row: Pace, now: datetime) -> Opening | None:
    """Return when the next probe may be sent, or None if the breaker is closed."""
    breaker = load_breaker(row)
    if breaker.probe_at is None:
        return None
    if _is_probed(row, now):
        return Opening(now + PROBE_PAUSE, "a test request is checking whether the provider has recovered")
    return Opening(breaker.probe_at, f"circuit breaker open: {breaker.why}")


def begin_probe(row: Pace, slot_id: int) -> None:
    """Record that this permit's call is the probe."""
    Pace.update(probe=slot_id).where(Pace.name == row.name).execute()


def record_outcome(
    rows: Mapping[str, Pace], slot: Slot, outcome: Outcome, *, error: str, key_id: str, slow: timedelta, now: datetime
) -> list[BreakerChange]:
    """Update the breakers after a call has ended.

    Args:
        error: the provider's message, if it rejected the API key.
        key_id: identifies the API key that the call used.
        slow: the duration above which a call counts as slow.
    """
    route = Route(slot.route)
    before = load_breaker(rows[route])
    if outcome is Outcome.REFUSED:
        return list(_update(rows, Route, lambda breaker: breaker.opened(error, now, refused_key=key_id), now))
    assert slot.used_at is not None
    assert slot.done_at is not None
    is_bad = outcome is Outcome.FAILED or slot.done_at - slot.used_at > slow
    if not before.is_open:
        return trip(rows, route, slow, now) if is_bad else []
    if outcome is Outcome.UNKNOWN or (before.opened_at is not None and slot.used_at < before.opened_at):
        return []
    if outcome is Outcome.FAILED:
        was_probe = slot.slot_id == rows[route].probe
        return list(_update(rows, [route], lambda breaker: breaker.opened(before.why, now), now)) if was_probe else []
    # A rejected key opens every breaker, so one good response closes them all.
    routes = [name for name in Route if name is route or rows[name].refused_key is not None]
    return close(rows, routes, now)


def trip(rows: Mapping[str, Pace], route: Route, slow: timedelta, now: datetime) -> list[BreakerChange]:
    """Open a closed breaker if too many recent calls failed or were slow."""
    why = trip_reason(_recent_calls(route, rows[route], slow, now))
    return [] if why is None else list(_update(rows, [route], lambda breaker: breaker.opened(why, now), now))


def close(rows: Mapping[str, Pace], routes: Sequence[Route], now: datetime) -> list[BreakerChange]:
    """Close the open breakers of these routes."""
    still_open = [route for route in routes if rows[route].broken_at is not None]
    return list(_update(rows, still_open, lambda breaker: breaker.closed(now), now))


def _update(rows: Mapping[str, Pace], routes: Any, change: Any, now: datetime) -> Iterator[BreakerChange]:
    for route in routes:
        before = load_breaker(rows[route])
        after: Breaker = change(before)
        values = {_COLUMNS[field]: value for field, value in asdict(after).items()}
        Pace.update(probe=None, **values).where(Pace.name == route).execute()
        yield BreakerChange(route, before, after, now)


def _is_probed(row: Pace, now: datetime) -> bool:
    return (
        row.probe is not None
        and Slot.select()
        .where(Slot.slot_id == row.probe, Slot.used_at > now - PROBE_TIMEOUT, Slot.done_at.is_null())
        .exists()
    )


def _recent_calls(route: Route, row: Pace, slow: timedelta, now: datetime) -> list[CallSample]:
    """The latest finished calls, plus unfinished calls that are already slow."""
    since = row.recovered_at or _EPOCH
    latest = _ENDED.rows(route, since, now - WINDOW)
    calls = [CallSample(outcome == Outcome.FAILED, done_at - used_at > slow) for outcome, used_at, done_at in latest]
    return [CallSample(False, True)] * len(_HANGING.rows(route, since, now - slow)) + calls


def _begun(route: Any, since: Any) -> Any:
    return (
        Slot.select(Slot.outcome, Slot.used_at, Slot.done_at).where(Slot.route == route, Slot.used_at > since).tuples()
    )


def _ended(route: Any, since: Any, after: Any) -> Any:
    counted = Slot.outcome.in_([Outcome.OK, Outcome.BUSY, Outcome.FAILED])
    return _begun(route, since).where(Slot.done_at > after, counted).order_by(Slot.done_at.desc()).limit(MAX_SAMPLE)


_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_ENDED: Final[Prepared[tuple[str, datetime, datetime]]] = Prepared(_ended, Slot.route, Slot.used_at, Slot.done_at)
_HANGING: Final[Prepared[Any]] = Prepared(
    lambda route, since, before: _begun(route, since).where(Slot.done_at.is_null(), Slot.used_at < before),
    *(Slot.route, Slot.used_at, Slot.used_at),
)
