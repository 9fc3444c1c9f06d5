"""Limits and increases that were set in dollars keep their dollars when the price of a credit changes."""

from datetime import UTC, datetime, timedelta

import pytest

from actors.scheduler.loop import reprice_budgets
from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from domain.settings import read_settings
from models.admin.tokens import TokenScope
from models.db.startup import configure_budget
from models.jobs.records import get_job
from models.money.budgets import get_balance
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.money import ZONE, pdf
from tests.support.plan import DEFAULT_PLAN, PRO_PLAN
from tests.support.world import world_of

NOON = datetime(2030, 4, 10, 12, tzinfo=UTC)
MONTH = parse_budget_key("global/month")


@pytest.fixture(params=KINDS, autouse=True)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


def change_budget(folder, settings, **body):
    with running_gateway(folder / "store", settings=settings, clock=lambda: NOON) as gateway:
        gateway.client(TokenScope.ADMIN).put("/v1/budget", json=body).raise_for_status()


def submit(world, pages):
    path = world.folder / f"{pages}.pdf"
    path.write_bytes(pdf(pages))
    return world.submit_file(path, tier="fast")


def test_a_limit_and_its_increase_follow_the_plan_at_once(tmp_path):
    configure_budget(settings_of(**DEFAULT_PLAN), NOON)
    change_budget(tmp_path, settings_of(**DEFAULT_PLAN), extra_usd=3, until="2h")
    change_budget(tmp_path, settings_of(**DEFAULT_PLAN), budget="global/month", limit_credits=900)
    change_budget(tmp_path, settings_of(**DEFAULT_PLAN), budget="global/month", extra_credits=100, until="2h")

    for plan, amounts in ((PRO_PLAN, (8_000_000, 2_400_000)), (DEFAULT_PLAN, (6_666_666, 2_000_000))):
        configure_budget(settings_of(**plan), NOON)
        daily = get_balance(GLOBAL_DAY, NOON, ZONE)
        assert (daily.amount, daily.extra) == amounts
        assert get_balance(MONTH, NOON, ZONE).limit == 1_000_000


def test_a_process_without_the_money_settings_never_raises_an_open_window():
    configure_budget(settings_of(PARSEGATE_USD_PER_CREDIT="0.01"), NOON)
    configure_budget(read_settings({}, None), NOON)
    assert get_balance(GLOBAL_DAY, NOON, ZONE).amount == 1_000_000


def test_a_price_cut_applies_to_the_dollars_that_are_left(simulator, tmp_path):
    rates = {"PARSEGATE_USD_PER_CREDIT": "0.2; 2030-04-11: 0.1", "PARSEGATE_BUDGET_TIMEZONE": "UTC"}
    with world_of(simulator, tmp_path, **rates) as world:
        world.ahead = NOON - datetime.now(UTC)
        change_budget(tmp_path, world.services.settings, budget="global/month", limit_usd=1)
        world.run_until(submit(world, 3))
        waiting = world.run_until(submit(world, 4), JobState.DEFERRED)

        world.ahead += timedelta(days=1)
        reprice_budgets(world.services)

        assert get_balance(MONTH, world.now(), ZONE).remaining == 4000
        assert get_job(waiting.job_id).due_at <= world.now()
        assert world.run_until(waiting).state == JobState.COMPLETED
        reprice_budgets(world.services)
        assert get_balance(MONTH, world.now(), ZONE).remaining == 0


def test_dollars_that_buy_no_whole_number_of_millicredits_are_shown_as_given(tmp_path):
    settings = settings_of(**DEFAULT_PLAN)
    configure_budget(settings, NOON)
    with running_gateway(tmp_path / "store", settings=settings, clock=lambda: NOON) as gateway:
        [daily] = (
            gateway.client(TokenScope.ADMIN).put("/v1/budget", json={"extra_usd": 5, "until": "2h"}).json()["budgets"]
        )
    assert (daily["limit_usd"], daily["extra_usd"], daily["free_usd"]) == (10, 5, 15)
