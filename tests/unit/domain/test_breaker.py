"""The circuit breaker's rules."""

from datetime import UTC, datetime, timedelta

import pytest

from domain.ratelimit.breaker import Breaker, BreakerState, CallSample, trip_reason

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
GOOD, BAD, SLOW = CallSample(False, False), CallSample(True, False), CallSample(False, True)


@pytest.mark.parametrize(
    ("calls", "counts"),
    [
        ([], None),
        ([BAD, BAD], None),
        ([BAD] * 3, [3, 3]),
        ([BAD] * 3 + [GOOD] * 3, [3, 6]),
        ([BAD] * 3 + [GOOD] * 4, None),
        ([SLOW] * 3 + [GOOD], [3, 4]),
        ([SLOW, BAD, BAD], [2, 3, 1]),
        ([CallSample(True, True)] * 3, [3, 3]),
    ],
)
def test_breaker_opens_on_a_share_of_bad_calls(calls: list[CallSample], counts: list[int] | None) -> None:
    why = trip_reason(calls)
    assert (why and [int(word) for word in why.split() if word.isdigit()]) == counts


def test_probe_delay_doubles_up_to_a_cap() -> None:
    breaker, waits = Breaker(), []
    for _ in range(6):
        breaker = breaker.opened("3 of the last 3 calls failed", NOW)
        assert breaker.probe_at is not None
        waits.append((breaker.probe_at - NOW).total_seconds())
    assert waits == [2, 4, 8, 10, 10, 10]
    assert breaker.opened_at == NOW


def test_reopening_keeps_the_first_opening_time() -> None:
    later = NOW + timedelta(seconds=5)
    breaker = Breaker().opened("down", NOW).opened("down", later)
    assert (breaker.opened_at, breaker.openings) == (NOW, 2)
    closed = breaker.closed(later)
    assert (closed.is_open, closed.recovered_at, closed.openings) == (False, later, 0)


def test_rejected_api_key_opens_the_breaker_for_a_minute() -> None:
    breaker = Breaker().opened("401", NOW, refused_key="key")
    assert (breaker.refused_key, breaker.probe_at) == ("key", NOW + timedelta(seconds=60))
    assert breaker.opened("down", NOW).refused_key is None


def test_it_is_half_open_while_a_probe_is_under_way() -> None:
    assert Breaker().state(is_probed=False) is BreakerState.CLOSED
    assert Breaker().opened("down", NOW).state(is_probed=False) is BreakerState.OPEN
    assert Breaker().opened("down", NOW).state(is_probed=True) is BreakerState.HALF_OPEN
