"""``each-user`` and ``each-tenant`` limit those who have no limit of their own, or whose budget was removed."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from functools import partial
from uuid import UUID

import pytest

from domain.errors import NotFound, RequestRejected
from domain.ids import NO_USER
from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, Period, applicable_budgets, parse_budget_key, user_budget
from gateway.dependencies import host_now
from models.db.database import transaction
from models.money import ledger, ledger_check
from models.money.budgets import get_balance, grant_extra, list_balances, remove_budget, remove_own_limit
from models.money.thresholds import claim_crossed
from models.tables import Attempt
from tests.support.database import KINDS, state_of
from tests.support.money import ZONE, add_attempt, create_job, limit, pdf
from tests.support.races import overtaken, run_and_disconnect
from tests.support.world import world_of

EACH_USER = parse_budget_key("each-user/day")
EACH_TENANT = parse_budget_key("each-tenant/day")
ACME = parse_budget_key("tenant:acme/day")
A_UUID = UUID("11111111-2222-4333-8444-555555555555")
USERS = ["ada", "a/day", A_UUID]


class Refused(Exception):
    pass


@pytest.fixture(params=KINDS)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        limit(GLOBAL_DAY, None)
        yield
        assert [found for found in ledger_check.find_ledger_inconsistencies() if not found.startswith("job")] == []


def prepare(credits, user="ada", tenant="acme", *, settle=False, ahead=timedelta()):
    """Return a function that reserves credits for a new job, and says whether they fitted."""
    now, amount = host_now() + ahead, Millicredits(credits * 1000)
    attempt_id = add_attempt(create_job(now, tenant=tenant, user_id=str(user)), amount, now).attempt_id

    def reserve():
        with suppress(Refused), transaction():
            if ledger.reserve(attempt_id, amount, applicable_budgets(tenant, user, None), now=now, zone=ZONE, why=""):
                raise Refused
            if settle:
                ledger.settle(attempt_id, amount, now=now, why="")
                Attempt.update(billed=amount, settled_at=now).where(Attempt.attempt_id == attempt_id).execute()
            return True
        return False

    return reserve


def fits(*arguments, **options):
    return prepare(*arguments, **options)()


def key_of(user="ada"):
    return user_budget("acme", user, Period.DAY)


def remaining(user="ada"):
    return get_balance(key_of(user), host_now(), ZONE).remaining // 1000


def increase(key, credits, hours=1):
    now = host_now()
    grant_extra(key, Millicredits(credits * 1000), now + timedelta(hours=hours), initiator="test", now=now, zone=ZONE)


def remove(key):
    remove_own_limit(key, initiator="test", now=host_now(), zone=ZONE)


@pytest.mark.parametrize("user", USERS)
def test_the_limit_is_counted_for_each_tenant_and_user(state, user):
    limit(EACH_USER, 5)

    assert [fits(6, user), fits(3, user), fits(3, user), fits(2, user)] == [False, True, False, True]
    assert fits(5, user, "globex")
    assert fits(5, "bob")
    assert [str(balance.key) for balance in list_balances(host_now(), ZONE)] == ["global/day", "each-user/day"]


def test_jobs_without_a_user_are_not_limited(state):
    assert fits(9, NO_USER)
    limit(EACH_USER, 5)
    assert fits(9, NO_USER)


@pytest.mark.parametrize("user", USERS)
def test_earlier_spending_and_reservations_count(state, user):
    assert [fits(2, user, settle=True), fits(1, user), fits(4, user, "globex")] == [True] * 3
    limit(EACH_USER, 5)
    assert remaining(user) == 2
    assert [fits(2, user, "globex"), fits(1, user, "globex")] == [False, True]


def test_a_change_applies_to_every_user_and_keeps_their_spending(state):
    limit(EACH_USER, 5)
    assert fits(4, settle=True)
    limit(EACH_USER, 3)
    assert (fits(1), remaining("bob")) == (False, 3)
    limit(EACH_USER, None)
    assert [fits(10), fits(10, "bob")] == [True, True]
    limit(EACH_USER, 20)
    assert (remaining(), remaining("bob")) == (6, 10)


@pytest.mark.parametrize("is_set_first", [True, False])
@pytest.mark.parametrize("name", ["user@acme:ada", f"user@acme:{A_UUID}", f"user:{A_UUID}"])
def test_an_own_limit_wins_until_it_is_removed(state, name, is_set_first):
    own = parse_budget_key(name)
    user = "ada" if own.subject == "ada" else A_UUID
    if is_set_first:
        limit(own, 100)
    limit(EACH_USER, 5)
    assert fits(1, user)

    limit(own, 2)
    assert not fits(2, user)
    limit(own, 8)
    limit(EACH_USER, 4)
    assert [fits(7, user), fits(1, user)] == [True, False]
    limit(own, None)
    assert fits(10, user)

    remove(own)
    assert not fits(1, user)
    limit(EACH_USER, 20)
    assert remaining(user) == 2


def test_days_and_months_are_separate_limits(state):
    limit(EACH_USER, 5)
    limit(parse_budget_key("each-user/month"), 7)
    limit(key_of("bob"), 100)
    assert [fits(5, settle=True), fits(1), fits(8, "bob"), fits(7, "bob")] == [True, False, False, True]
    next_month = timedelta(days=32)
    assert [fits(5, ahead=next_month), fits(1, ahead=next_month)] == [True, False]


def test_an_increase_is_for_every_user_without_one_of_their_own(state):
    with pytest.raises(NotFound):
        increase(key_of(), 1)
    limit(EACH_USER, 5)
    assert fits(1)
    increase(key_of("bob"), 10, hours=2)
    increase(EACH_USER, 2)
    assert (remaining(), remaining("bob"), remaining("new")) == (6, 15, 7)

    limit(key_of(), 3)
    assert remaining() == 2
    remove(key_of())
    assert remaining() == 6
    increase(EACH_USER, 0)
    assert (remaining(), remaining("bob"), remaining("new")) == (4, 15, 5)


def test_an_alert_names_the_user(state):
    limit(EACH_USER, 5)
    assert fits(4)
    with transaction():
        [crossed] = claim_crossed([80], [f"{host_now():%Y-%m-%d}"], host_now())
    assert (crossed.key, crossed.limit) == (key_of(), 5000)


@pytest.mark.both_databases
def test_concurrent_first_reservations_never_exceed_the_limit(state):
    limit(EACH_USER, 5)
    reservations = [prepare(2, user) for user in ("ada", "bob") for _ in range(6)]
    with ThreadPoolExecutor(6) as pool:
        assert sum(pool.map(run_and_disconnect, reservations)) == 4
    assert (remaining(), remaining("bob")) == (1, 1)


@pytest.mark.both_databases
def test_a_first_reservation_in_a_race_with_a_lower_limit_gets_that_limit(state):
    limit(EACH_USER, 5)
    assert not overtaken(prepare(4), partial(limit, EACH_USER, 3))


@pytest.mark.parametrize("earlier", [None, 9])
@pytest.mark.both_databases
def test_a_new_limit_in_a_race_with_a_first_reservation_counts_it(state, earlier):
    limit(EACH_USER, earlier)
    overtaken(partial(limit, EACH_USER, 5), prepare(4))
    assert remaining() == 1


def test_a_user_waits_for_the_next_day_and_holds_up_no_other_user(simulator, tmp_path):
    path = tmp_path / "two.pdf"
    path.write_bytes(pdf(2))
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE="UTC") as world:

        def submit(user):
            return world.submit_file(path, user_id=user, tier="fast", options={"disable_cache": True})

        limit(EACH_USER, 3)
        world.run_until(submit("ada"), JobState.COMPLETED)
        waiting = world.run_until(submit("ada"), JobState.DEFERRED)
        world.run_until(submit("bob"), JobState.COMPLETED, rounds=10)

        assert waiting.waits_for == "user:ada/day"
        world.ahead += timedelta(days=1)
        assert world.run_until(waiting, JobState.COMPLETED).cost == 2000


def removed(key):
    return remove_budget(key, initiator="test", now=host_now(), zone=ZONE)


def test_each_tenant_limits_every_tenant_but_the_default_one(state):
    assert [fits(2, settle=True), fits(1, "bob"), fits(9, tenant="default")] == [True] * 3
    limit(EACH_TENANT, 5)

    assert [fits(3), fits(2, NO_USER)] == [False, True]
    assert [fits(6, tenant="globex"), fits(5, tenant="globex")] == [False, True]
    assert fits(9, tenant="default")


def test_a_tenant_returns_to_each_tenant_when_its_own_budget_is_removed(state):
    limit(EACH_TENANT, 5)
    limit(ACME, 10)
    increase(ACME, 10)
    assert fits(8, settle=True)

    assert removed(ACME)
    assert not fits(1)
    increase(EACH_TENANT, 4)
    assert [fits(2), fits(1)] == [False, True]
    assert not removed(ACME)


def test_the_defaults_of_users_and_tenants_do_not_affect_each_other(state):
    limit(EACH_TENANT, 5)
    limit(EACH_USER, 3)
    assert fits(3)
    increase(EACH_USER, 10)
    assert [fits(3), fits(2)] == [False, True]

    assert removed(EACH_TENANT)
    assert [fits(9), fits(8)] == [False, True]


@pytest.mark.parametrize(
    "name", ["global/month", "tenant:acme", "user@acme:ada", "each-user", "each-tenant", "each-tenant/month"]
)
def test_a_removed_budget_stops_limiting_and_keeps_its_amounts(state, name):
    key = parse_budget_key(name)
    limit(key, 5)
    increase(key, 1)
    assert [fits(4, settle=True), fits(3)] == [True, False]

    assert removed(key)
    assert [balance.key for balance in list_balances(host_now(), ZONE)] == [GLOBAL_DAY]
    with pytest.raises(NotFound):
        get_balance(key, host_now(), ZONE)
    assert fits(10, settle=True)

    limit(key, 15)
    assert [fits(2), fits(1)] == [False, True]


def test_the_global_daily_budget_cannot_be_removed(state):
    with pytest.raises(RequestRejected):
        removed(GLOBAL_DAY)
