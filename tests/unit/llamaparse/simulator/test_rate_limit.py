"""The sliding window is exact: never more than the limit in any window, and never less than it allows."""

import re
from bisect import bisect_right

import pytest
from hypothesis import given
from hypothesis import strategies as st

from llamaparse.simulator.provider.rate_limit import LIMITERS, SlidingWindow, WindowPeak
from llamaparse.simulator.settings import LIMIT_ALGORITHMS, Limit, SimulatorSettings
from llamaparse.simulator.simulator import Simulator


class Clock:
    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now


def test_fifty_in_ten_seconds_and_not_one_more() -> None:
    clock = Clock()
    window = SlidingWindow(Limit.parse("50/10"), clock)
    assert [window.try_acquire() for _ in range(60)] == [True] * 50 + [False] * 10
    clock.now = 9.999
    assert not window.try_acquire()
    clock.now = 10.0
    assert [window.try_acquire() for _ in range(60)] == [True] * 50 + [False] * 10


@given(
    count=st.integers(1, 5),
    seconds=st.integers(1, 8),
    gaps=st.lists(st.integers(0, 4), max_size=60),
)
def test_no_window_holds_more_than_the_limit_and_no_call_is_refused_needlessly(
    count: int, seconds: int, gaps: list[int]
) -> None:
    clock = Clock()
    window = SlidingWindow(Limit(count, seconds), clock)
    peak = WindowPeak(seconds, clock)
    granted: list[float] = []
    for gap in gaps:
        clock.now += gap
        in_window = len(granted) - bisect_right(granted, clock.now - seconds)
        assert window.try_acquire() == (in_window < count)
        if in_window < count:
            granted.append(clock.now)
            peak.record()
    worst = max((sum(start <= at < start + seconds for at in granted) for start in granted), default=0)
    assert worst <= count
    assert peak.peak == worst


@pytest.mark.parametrize("text", ["", "50", "50/", "/10", "0/10", "50/0", "-1/10", "50/-1", "a/b", "1.5/10", "50/10/2"])
def test_a_malformed_limit_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=re.escape(repr(text))):
        SimulatorSettings(parse_limit=text)
    with pytest.raises(ValueError, match=re.escape(repr(text))):
        SimulatorSettings(upload_limit=text)


@pytest.mark.parametrize("field", ["latency_s", "usage_delay_s", "list_lag_s"])
@pytest.mark.parametrize("value", [-1.0, float("nan"), float("inf")])
def test_times_are_finite_and_not_negative(field: str, value: float) -> None:
    settings: dict[str, float] = {field: value}
    with pytest.raises(ValueError, match=field):
        SimulatorSettings(**settings)  # type: ignore[arg-type]


@pytest.mark.parametrize("faults", [{"nonsense": 1.0}, {"reset": 1.5}, {"reset": float("nan")}])
def test_unknown_faults_are_refused_at_the_start(faults: dict[str, float]) -> None:
    with pytest.raises(ValueError, match=r"fault|rate"):
        SimulatorSettings(faults=faults)


@pytest.mark.parametrize(
    ("algorithm", "accepted"),
    [
        ("sliding", [8, 9, 18]),
        ("sliding-strict", [8, 9]),
        ("fixed", [8, 9, 11, 14]),
        ("bucket", [8, 9, 14, 18.5]),
        ("bucket-strict", [8, 9]),
    ],
)
def test_each_algorithm_accepts_its_own_calls(algorithm, accepted):
    now = 0
    limiter = LIMITERS[algorithm](Limit(2, 10), lambda: now)
    found = []
    for now in (8, 9, 9.5, 11, 14, 18, 18.5):
        if limiter.try_acquire():
            found.append(now)
    assert found == accepted


def test_total_limit_counts_every_call_and_read_limit_only_gets():
    simulator = Simulator(SimulatorSettings(read_limit="1/60", total_limit="3/60"), lambda: 0.0)
    assert [simulator.may_call(method) for method in ("GET", "GET", "POST", "POST")] == [True, False, True, False]
    simulator.files.close()


def test_unknown_algorithm_is_rejected():
    assert set(LIMITERS) == set(LIMIT_ALGORITHMS)
    with pytest.raises(ValueError, match="leaky"):
        SimulatorSettings(limit_algorithm="leaky")
