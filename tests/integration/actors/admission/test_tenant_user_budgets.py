"""A user's budget that names a tenant applies in that tenant only, even if the user's id is a UUID."""

from uuid import UUID

import pytest

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from gateway.v1.money.budget import can_see_budget
from models.admin.tokens import Bearer, TokenScope
from models.admin.unknown_names import budget_note
from models.money import ledger_check
from models.money.budgets import get_balance
from models.money.forecasts import forecast_budgets
from tests.support.database import KINDS, state_of
from tests.support.money import ZONE, limit, pdf
from tests.support.world import world_of

USER = UUID("11111111-2222-4333-8444-555555555555")
IN_ACME = parse_budget_key(f"user@acme:{USER}/day")
IN_EVERY_TENANT = parse_budget_key(f"user:{USER}/day")


@pytest.fixture(params=KINDS)
def world(request, simulator, tmp_path):
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE="UTC", PARSEGATE_REUSE_SECONDS="0") as world,
    ):
        yield world
        assert ledger_check.find_ledger_inconsistencies() == []


def submit(world, tenant, pages=1):
    path = world.folder / f"{pages}.pdf"
    path.write_bytes(pdf(pages))
    return world.submit_file(path, tenant=tenant, user_id=str(USER), tier="fast", options={"disable_cache": True})


def balance(world, key):
    return get_balance(key, world.now(), ZONE)


@pytest.mark.parametrize("name", [f"user@acme:{USER}/day", f"user@default:{USER}/month", f"user:{USER}/day"])
def test_the_budget_keeps_the_name_that_it_was_given(name):
    assert str(parse_budget_key(name)) == name


@pytest.mark.parametrize("left_credits", [0, 1])
def test_another_tenant_neither_spends_the_budget_nor_waits_for_it(world, left_credits):
    limit(IN_ACME, 2 + left_credits)
    limit(IN_EVERY_TENANT, 100)
    world.run_until(submit(world, "acme", pages=2))
    waiting = world.run_until(submit(world, "acme", pages=2), JobState.DEFERRED)

    other = world.run_until(submit(world, "globex", pages=3), JobState.COMPLETED, rounds=10)

    assert (waiting.waits_for, other.cost) == (str(IN_ACME), 3000)
    assert (balance(world, IN_ACME).spent, balance(world, IN_EVERY_TENANT).spent) == (2000, 5000)


def test_a_new_budget_counts_and_shows_only_its_own_tenant(world):
    world.run_until(submit(world, "globex"))
    limit(IN_ACME, 10)
    found = balance(world, IN_ACME)
    forecasts = forecast_budgets([found, balance(world, GLOBAL_DAY)], world.now(), ZONE)

    assert (found.spent, forecasts[IN_ACME].high, budget_note(IN_ACME) is None) == (0, 0, False)
    assert forecasts[GLOBAL_DAY].high > 0
    assert can_see_budget(Bearer(UUID(int=1), "own", TokenScope.READ, "acme", USER), found)
    assert not can_see_budget(Bearer(UUID(int=2), "other", TokenScope.READ, "globex", USER), found)
