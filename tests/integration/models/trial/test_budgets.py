"""The live start and `doctor` name the budgets that stayed behind in the trial."""

import shlex
from decimal import Decimal

import pytest

from domain.money.amounts import Millicredits
from domain.money.budgets import parse_budget_key
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token
from models.db.database import close_connection, database
from models.money.budgets import set_budget
from models.trial.marker import DataSet
from parsegate.cli.commands.run import print_mode
from parsegate.doctor.checks import run_checks
from tests.support.data_sets import LIVE, TRIAL, Installation
from tests.support.database import KINDS, state_of
from tests.support.money import ZONE, limit, reserve_credits
from tests.support.world import world_of

EXPECTED = [("2.50", "each-user/day"), ("70credits", "tenant:Acme Ltd/month"), ("unlimited", "user:ada/day")]


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    """An installation with budgets in its trial, and no live data."""
    with state_of(request.param, tmp_path) as url, world_of(simulator, tmp_path) as world:
        site = Installation(world, url)
        site.start(TRIAL)
        create_token("app", TokenScope.SUBMIT, now=host_now())
        each_user = parse_budget_key("each-user/day")
        set_budget(each_user, Millicredits(2_000_000), initiator="test", now=host_now(), zone=ZONE, usd=Decimal("2.50"))
        for name, credits in {"tenant:Acme Ltd/month": 70, "user:ada": None, "tenant:x": None, "token:app": 9}.items():
            limit(parse_budget_key(name), credits)
        reserve_credits(1, user_id="11111111-2222-4333-8444-555555555555")
        yield site


def commands_in(text):
    """The amount and budget of each `budget set` command."""
    commands = [shlex.split(line) for line in text.splitlines() if line.strip().startswith("parsegate budget set")]
    return sorted((amount, budget) for *_, amount, _, budget in commands)


def at_start(site, provider, capsys):
    site.start(provider)
    print_mode(site.settings)
    return commands_in(capsys.readouterr().err)


def test_the_live_start_names_each_budget_until_it_is_set(site, capsys):
    assert at_start(site, TRIAL, capsys) == []
    assert at_start(site, LIVE, capsys) == EXPECTED
    limit(parse_budget_key("tenant:Acme Ltd/month"), None)
    limit(parse_budget_key("user:ada"), 1)
    assert at_start(site, LIVE, capsys) == EXPECTED[:1]


def test_a_token_limit_that_was_lowered_in_the_trial_is_named(site, capsys):
    site.start(LIVE)
    site.start(TRIAL)
    limit(parse_budget_key("token:app"), 3)
    assert ("3credits", "token:app/day") in at_start(site, LIVE, capsys)


def test_a_trial_of_an_earlier_release_is_read_without_upgrading_it(site, capsys):
    site.start(LIVE)
    site.read(DataSet.TRIAL)
    database.execute_sql("ALTER TABLE budget DROP COLUMN inherited")
    assert set(EXPECTED) <= set(at_start(site, LIVE, capsys))


@pytest.mark.parametrize("has_gone_live", [False, True])
def test_doctor_warns_without_failing(site, has_gone_live):
    if has_gone_live:
        site.start(LIVE)
    close_connection()
    finding = next(finding for finding in run_checks(site.settings, []) if finding.name in {"budgets", "clocks"})
    assert (finding.ok, finding.is_warning, commands_in(finding.fix)) == (True, True, EXPECTED)
