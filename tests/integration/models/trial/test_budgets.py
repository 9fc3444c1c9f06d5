"""The first live start with an API key copies the trial's budgets, once."""

from decimal import Decimal

import pytest

from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token
from models.db.database import database
from models.db.startup import configure_budget
from models.money.budgets import list_balances, set_budget
from models.trial.marker import DataSet
from models.trial.selection import Provider
from tests.support.data_sets import LIVE, TRIAL, Installation
from tests.support.database import KINDS, state_of
from tests.support.money import ZONE, limit, reserve_credits
from tests.support.world import world_of

WITHOUT_KEY = Provider(DataSet.LIVE)
OF_TOKEN = {"token:app/day": 9000}
COPIED = {
    "each-user/day": 2_000_000,
    "tenant:Acme Ltd/month": 1000,
    "tenant:x/day": None,
    "user:ada/day": None,
    "global/month": 500_000,
}


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    """An installation with budgets in its trial, and no live data."""
    with state_of(request.param, tmp_path) as url, world_of(simulator, tmp_path) as world:
        site = Installation(world, url)
        site.start(TRIAL)
        create_token("app", TokenScope.SUBMIT, now=host_now())
        each_user = parse_budget_key("each-user/day")
        set_budget(each_user, Millicredits(2_000_000), initiator="test", now=host_now(), zone=ZONE, usd=Decimal("2.50"))
        credits_of = {"tenant:Acme Ltd/month": 1, "user:ada": None, "tenant:x": None, "token:x": None, "token:app": 9}
        for name, credits in (credits_of | {"global/day": 40, "global/month": 500}).items():
            limit(parse_budget_key(name), credits)
        reserve_credits(1, user_id="11111111-2222-4333-8444-555555555555")
        yield site


def limits():
    return {str(balance.key): balance.amount for balance in list_balances(host_now(), ZONE)}


def test_the_first_start_with_a_key_copies_and_names_the_budgets(site, capsys):
    site.start(LIVE)

    assert limits() == COPIED | OF_TOKEN
    output = capsys.readouterr().err
    assert [name for name in (*COPIED, str(GLOBAL_DAY)) if name in output] == list(COPIED)
    assert {balance.used for balance in list_balances(host_now(), ZONE)} == {0}
    assert Decimal("2.50") in {balance.usd for balance in list_balances(host_now(), ZONE)}


def test_a_copied_budget_limits_live_work(site):
    site.start(LIVE)
    configure_budget(site.settings, host_now())

    assert site.world.run_until(site.world.submit_sample(tenant="Acme Ltd")).state == JobState.REJECTED
    assert site.world.stats()["credits_billed"] == 0


def test_later_changes_in_the_trial_stay_there(site, capsys):
    site.start(LIVE)
    site.start(TRIAL)
    limit(parse_budget_key("tenant:new"), 0)
    limit(parse_budget_key("global/month"), 0)
    capsys.readouterr()

    site.start(LIVE)

    assert (limits(), capsys.readouterr().err) == (COPIED | OF_TOKEN, "")


def test_a_start_without_a_key_leaves_the_copy_for_later(site):
    site.start(WITHOUT_KEY)
    assert limits() == OF_TOKEN
    site.start(TRIAL)
    limit(parse_budget_key("token:app"), 3)

    site.start(LIVE)

    assert limits() == COPIED | {"token:app/day": 3000}


def test_a_limit_that_was_set_in_the_live_data_since_is_kept(site):
    site.start(WITHOUT_KEY)
    limit(parse_budget_key("global/month"), 900)

    site.start(LIVE)

    assert limits() == COPIED | OF_TOKEN | {"global/month": 900_000}


def test_live_data_with_a_paid_job_gets_no_copy(site):
    site.start(WITHOUT_KEY)
    configure_budget(site.settings, host_now())
    assert site.parse().cost > 0

    site.start(LIVE)

    assert limits() == OF_TOKEN | {str(GLOBAL_DAY): None}


def test_a_trial_of_an_earlier_release_is_read_without_upgrading_it(site):
    site.start(WITHOUT_KEY)
    site.read(DataSet.TRIAL)
    database.execute_sql("ALTER TABLE budget DROP COLUMN inherited")

    site.start(LIVE)

    assert COPIED.items() <= limits().items()


def test_a_trial_that_cannot_be_read_does_not_stop_live_work(site, capsys):
    site.start(WITHOUT_KEY)
    site.read(DataSet.TRIAL)
    database.execute_sql("ALTER TABLE budget RENAME TO damaged")

    site.start(LIVE)

    assert (limits(), "warning" in capsys.readouterr().err) == (OF_TOKEN, True)
