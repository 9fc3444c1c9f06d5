"""Learning an account's real rate limit from 429 responses, against each usual algorithm, in virtual time."""

import pytest

from domain.ratelimit.account import SHARED
from domain.ratelimit.policy import EndpointGroup
from llamaparse.simulator.settings import LIMIT_ALGORITHMS
from tests.support.provider.virtual_account import VirtualAccount

pytestmark = pytest.mark.slow

UPLOAD, CREATE, READ = EndpointGroup.UPLOAD, EndpointGroup.CREATE, EndpointGroup.READ
HOUR = 3600

every_algorithm = pytest.mark.parametrize("algorithm", LIMIT_ALGORITHMS)


def learned_names(virtual):
    return {name for name, learned in virtual.account.learned.items() if learned.is_limited}


@every_algorithm
@pytest.mark.parametrize("limits", [{CREATE: "50/10"}, {CREATE: "50/10", UPLOAD: "50/5"}], ids=["creates", "both"])
def test_a_tenth_of_the_published_limit_is_found_within_a_minute(algorithm, limits):
    virtual = VirtualAccount(algorithm, limits, route=(UPLOAD, CREATE), call_s=0.05).run_until(240)
    # A bucket that refusals leave in debt takes more of them to find, and looks smaller than it is.
    max_refusals, share = (20, 0.8) if algorithm == "bucket-strict" else (8, 0.9)
    assert virtual.count(60, 240, refused=True) <= max_refusals
    assert virtual.count(60, 240, refused=False, name=CREATE) >= share * 5 * 180
    assert share * 50 <= virtual.account.learned[CREATE].ceiling <= 50


@every_algorithm
@pytest.mark.parametrize(("name", "route"), [(SHARED, (UPLOAD, CREATE, READ)), (CREATE, (CREATE,))])
def test_twenty_calls_a_minute_are_found(algorithm, name, route):
    virtual = VirtualAccount(algorithm, {name: "20/60"}, route=route).run_until(720)
    assert learned_names(virtual) == {name}
    assert virtual.count(120, 720, refused=True) <= 20
    # A bucket that the first refusals left in debt looks smaller than it is.
    share = 0.7 if algorithm == "bucket-strict" else 0.85
    assert virtual.count(120, 720, refused=False) >= share * 200


@pytest.mark.tier("full")
@every_algorithm
@pytest.mark.parametrize("call_s", [0.05, 0.3])
def test_tests_for_a_higher_limit_stay_rare_over_hours(algorithm, call_s):
    virtual = VirtualAccount(algorithm, {CREATE: "50/10"}, call_s=call_s).run_until(2 * HOUR)
    assert virtual.count(HOUR, 2 * HOUR, refused=True) <= 0.003 * 5 * HOUR
    assert virtual.count(HOUR, 2 * HOUR, refused=False) >= 0.8 * 5 * HOUR


@pytest.mark.parametrize("call_s", [0.05, 1.0])
def test_the_published_limit_is_reached_without_a_429(call_s):
    virtual = VirtualAccount("sliding", {CREATE: "500/10"}, workers=64, call_s=call_s).run_until(100)
    assert virtual.count(0, 100, refused=True) == 0
    assert virtual.count(78, 100, refused=False) >= 950


def test_finding_a_limit_and_testing_it_once_takes_fewer_than_ten_429s():
    virtual = VirtualAccount("sliding", {CREATE: "50/10"}, call_s=0.03).run_until(100)
    assert virtual.count(0, 100, refused=True) < 10


def test_one_stray_429_sets_no_limit():
    virtual = VirtualAccount("sliding", {CREATE: "500/10"}, workers=4).run_until(1)
    strays = [True]
    virtual.is_stray = lambda seconds: strays and strays.pop()
    virtual.run_until(4)
    assert not learned_names(virtual)
    assert virtual.run_until(20).count(10, 20, refused=False) >= 350


@pytest.mark.parametrize(("begins_s", "ends_s"), [(0, 5), (0.3, 4), (12, 15), (12, 40)])
def test_full_rate_returns_within_a_minute_after_a_run_of_429s(begins_s, ends_s):
    virtual = VirtualAccount("sliding", {CREATE: "500/10"})
    virtual.is_stray = lambda seconds: begins_s <= seconds < ends_s
    virtual.run_until(ends_s + 60)
    assert virtual.count(ends_s + 39, ends_s + 60, refused=False) >= 950


def test_a_raised_limit_is_found_and_the_old_one_forgotten():
    virtual = VirtualAccount("sliding", {CREATE: "50/10"}).run_until(60)
    assert learned_names(virtual) == {CREATE}
    virtual.limiters.clear()
    virtual.run_until(240)
    assert virtual.count(219, 240, refused=False) >= 950
    assert virtual.account.learned[CREATE].ceiling is None
