"""Rate limit policy for provider calls: exact windows and FIFO scheduling."""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.ratelimit.learning import DEFAULT_PAUSE_S, MAX_PAUSE_S, learning_window_s, pause_s
from domain.ratelimit.policy import (
    MIN_PROBE_CONCURRENCY,
    EndpointGroup,
    Gate,
    Limits,
    configured_limits,
    describe_rate,
    is_trusted,
    opens_at,
    spacing,
)
from domain.settings import Rate, Settings, parse_rates

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
CALL = timedelta(milliseconds=50)


def after(seconds: float) -> datetime:
    return NOW + timedelta(seconds=seconds)


@dataclass
class FakeCallLog:
    """An in-memory call history."""

    ends: list[datetime] = field(default_factory=list)
    in_progress: int = 0
    stalled: int = 0
    promises: list[datetime] = field(default_factory=list)
    typical_duration: timedelta = CALL

    @property
    def ahead(self) -> int:
        return len(self.promises)

    def ended_at(self, rank: int) -> datetime | None:
        ends = sorted(self.ends, reverse=True)
        return ends[rank - 1] if rank <= len(ends) else None

    def scheduled_at(self, rank: int) -> datetime:
        return self.promises[-rank]


def gate(past: FakeCallLog, *rates: Rate, **options: object) -> Gate:
    return Gate(past, [(rate, describe_rate(rate)) for rate in rates], **options)  # type: ignore[arg-type]


seconds = st.integers(-30_000, 0).map(lambda ms: ms / 1000)
rates = st.lists(st.builds(Rate, st.integers(1, 6), st.integers(1, 20)), min_size=1, max_size=3)


@given(st.lists(seconds, max_size=12), st.integers(0, 4), rates)
def test_gate_opens_only_when_every_window_has_capacity(ends: list[float], under_way: int, windows: list[Rate]) -> None:
    opening = opens_at(gate(FakeCallLog([after(end) for end in ends], under_way), *windows), NOW)
    has_room = all(under_way + sum(-end < rate.seconds for end in ends) < rate.count for rate in windows)
    assert (opening.at <= NOW) is has_room
    assert bool(opening.why) is not has_room


@given(st.lists(seconds, max_size=12), st.integers(0, 4), rates, st.integers(2, 20))
def test_scheduled_times_are_increasing_and_spaced(
    ends: list[float], under_way: int, windows: list[Rate], count: int
) -> None:
    past = FakeCallLog([after(end) for end in ends], under_way)
    asked = gate(past, *windows)
    for _ in range(count):
        past.promises.append(opens_at(asked, NOW).at)
    gaps = [later - earlier for earlier, later in zip(past.promises, past.promises[1:], strict=False)]
    assert min(gaps) >= spacing(asked)
    assert past.promises[0] >= NOW


@given(st.lists(seconds, max_size=12), rates, st.integers(1, 20))
def test_scheduled_calls_never_overfill_a_window(ends: list[float], windows: list[Rate], count: int) -> None:
    past = FakeCallLog([after(end) for end in ends])
    for _ in range(count):
        past.promises.append(opens_at(gate(past, *windows), NOW).at)
    # Each call starts when promised and takes as long as usual.
    spans = [(after(end), after(end)) for end in ends] + [(at, at + CALL) for at in past.promises]
    for rate in windows:
        for start in past.promises:
            opened = start - timedelta(seconds=rate.seconds)
            assert sum(began <= start and ended > opened for began, ended in spans) <= rate.count


def test_empty_window_allows_the_full_limit() -> None:
    assert opens_at(gate(FakeCallLog(in_progress=49), Rate(50, 10)), NOW).at == NOW
    full = opens_at(gate(FakeCallLog(in_progress=50), Rate(50, 10)), NOW)
    assert full.at == NOW + CALL + timedelta(seconds=10)
    assert re.findall(r"\d+", full.why) == ["50", "10"]


def test_capacity_returns_one_window_after_a_call_ends() -> None:
    past = FakeCallLog([after(-10), after(-9.999)])
    assert opens_at(gate(past, Rate(2, 10)), NOW).at == NOW
    assert opens_at(gate(past, Rate(1, 10)), NOW).at == after(0.001)


def test_calls_are_scheduled_first_come_first_served() -> None:
    past = FakeCallLog([after(-9.5)], promises=[after(0.5)])
    assert opens_at(gate(past, Rate(1, 10)), NOW).at >= after(10.5)
    assert opens_at(gate(past, Rate(5, 10)), NOW).at == after(0.505)
    late = FakeCallLog(promises=[after(-1.5)], in_progress=1)
    assert opens_at(gate(late, Rate(1, 1)), NOW).at > NOW


def test_calls_in_progress_are_capped_above_the_proven_rate() -> None:
    known, wide = Rate(10, 10), Rate(5000, 10)
    busy = FakeCallLog([after(-1)] * 9, in_progress=MIN_PROBE_CONCURRENCY - 1)
    assert opens_at(gate(busy, wide, safe_rate=known), NOW).at == NOW
    busy.in_progress = MIN_PROBE_CONCURRENCY
    blocked = opens_at(gate(busy, wide, safe_rate=known), NOW)
    assert blocked.at == NOW + CALL
    assert re.findall(r"\d+", blocked.why) == [str(known.count), str(known.seconds)]
    busy.stalled = 1
    assert opens_at(gate(busy, wide, safe_rate=known), NOW).at == NOW, "nobody waits for the answer to a killed process"
    assert opens_at(gate(FakeCallLog(in_progress=2), wide, safe_rate=known), NOW).at == NOW
    assert opens_at(gate(FakeCallLog([after(-1)], in_progress=1), wide, safe_rate=Rate(2, 10)), NOW).at > NOW
    much = Rate(160, 10)
    assert opens_at(gate(FakeCallLog([after(-1)] * 160, in_progress=9), wide, safe_rate=much), NOW).at == NOW
    assert opens_at(gate(FakeCallLog([after(-1)] * 160, in_progress=10), wide, safe_rate=much), NOW).at > NOW


def test_in_flight_limit_hourly_limit_and_provider_pause_also_apply() -> None:
    wide = Rate(50, 10)
    assert opens_at(gate(FakeCallLog(), wide, in_flight_remaining=1), NOW).at == NOW
    assert "in flight" in opens_at(gate(FakeCallLog(), wide, in_flight_remaining=0), NOW).why
    assert "in flight" in opens_at(gate(FakeCallLog(promises=[NOW]), wide, in_flight_remaining=1), NOW).why
    hour = opens_at(gate(FakeCallLog(), wide, all_calls=FakeCallLog([after(-600)] * 3), hourly=[Rate(3, 3600)]), NOW)
    assert (hour.at, re.findall(r"\d+", hour.why)) == (after(3000), ["3", "3600"])
    held = opens_at(gate(FakeCallLog(), wide, paused_until=after(7)), NOW)
    assert held.at == after(7)
    assert "provider" in held.why


@pytest.mark.parametrize(
    ("text", "trusted"),
    [
        ("50/10", True),
        ("10/2", True),
        ("20/2", False),
        ("51/10", False),
        ("5000/10,200/60", False),
        ("5000/10,20/60", True),
    ],
)
def test_a_limit_is_trusted_up_to_what_is_published(text: str, trusted: bool) -> None:
    windows = parse_rates(text)
    assert is_trusted(EndpointGroup.UPLOAD, windows, Rate(50, 10), 0, explicit=False) is trusted
    assert is_trusted(EndpointGroup.CREATE, windows, Rate(50, 10), 0, explicit=True) is trusted
    most = min(rate.count for rate in windows)
    assert is_trusted(EndpointGroup.CREATE, windows, Rate(50, 10), most, explicit=False) is trusted
    assert not is_trusted(EndpointGroup.CREATE, windows, Rate(50, 10), most - 1, explicit=False)


def test_learning_window_is_the_shortest_window_with_a_cap() -> None:
    assert learning_window_s(parse_rates("50/10,10/2")) == 2
    assert learning_window_s(parse_rates("5000/60")) == 10


def test_retry_after_is_clamped() -> None:
    assert [pause_s(retry_after) for retry_after in (None, 7.0, -5.0, 1e9)] == [DEFAULT_PAUSE_S, 7.0, 0.0, MAX_PAUSE_S]


def test_configured_limits_come_from_settings() -> None:
    environment = {"PARSEGATE_PARSE_LIMIT": "7/3", "PARSEGATE_HOURLY_LIMIT": "90/3600", "PARSEGATE_MAX_IN_FLIGHT": "12"}
    usual, limits = Settings(), configured_limits(Settings.model_validate(environment))
    routes = {
        EndpointGroup.UPLOAD: usual.upload_limit,
        EndpointGroup.CREATE: (Rate(7, 3),),
        EndpointGroup.READ: usual.read_limit,
    }
    assert limits == Limits(routes, (Rate(90, 3600),), 12, frozenset({EndpointGroup.CREATE}))
    assert configured_limits(usual).hourly == ()


def test_learning_window_defaults_to_the_maximum() -> None:
    assert (learning_window_s(()), learning_window_s((Rate(5, 7), Rate(9, 3)))) == (10, 3)
