"""Budget threshold and exhaustion events are published once per window."""

import json
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from structlog.testing import capture_logs

from actors.admission.budget_alerts import report_thresholds
from domain.errors import BadSetting
from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from domain.settings import read_settings
from llamaparse.simulator import RunningSimulator
from models.money.budgets import set_budget
from models.tables import BudgetWindow, Delivery
from models.trial.open_data import note_trial
from tests.support.database import KINDS, state_of
from tests.support.small_budget import TEN, submit
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    settings: dict[str, Any] = {"PARSEGATE_DAILY_BUDGET_USD": TEN, "PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, **settings) as made:
        yield made


def published(kind: str = "budget.threshold") -> list[dict[str, Any]]:
    found = Delivery.select().where(Delivery.event_type == kind).order_by(Delivery.created_at, Delivery.delivery_id)
    return [json.loads(delivery.body)["data"] for delivery in found]


def test_a_trials_alert_says_that_it_is_simulated(world: World) -> None:
    note_trial(is_aside=False)
    world.run_until(submit(world, 5))
    report_thresholds(world.services)
    assert [event["simulated"] for event in published()] == [True]


def test_each_threshold_is_reported_once(world: World) -> None:
    world.run_until(submit(world, 4))
    report_thresholds(world.services)
    assert published() == []
    world.run_until(submit(world, 1))
    with capture_logs() as lines:
        for _ in range(3):
            report_thresholds(world.services)
    (half,) = published()
    (line,) = [line for line in lines if "percent" in line]
    assert (line["log_level"], line["budget"], line["percent"]) == ("warning", "global/day", 50)
    assert (line["limit_credits"], line["spent_credits"], line["reserved_credits"]) == ("30", "15", "0")
    assert (half["percent"], half["budget"], half["limit_credits"], half["spent_credits"]) == (50, "global/day", 30, 15)
    assert half["spent_usd"] == pytest.approx(0.01875)
    world.run_until(submit(world, 5))
    report_thresholds(world.services)
    assert sorted(event["percent"] for event in published()) == [50, 80, 100]


def test_reservations_count_toward_thresholds(world: World) -> None:
    """Reserved budget is unavailable to other jobs, so alerts must include it."""
    job = submit(world, 9)
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    report_thresholds(world.services)
    assert sorted(event["percent"] for event in published()) == [50, 80]
    assert {event["reserved_credits"] for event in published()} == {27}
    world.run_until(job)


def test_a_lowered_limit_reaches_thresholds_too(world: World) -> None:
    world.run_until(submit(world, 4))
    zone = world.services.settings.budget_timezone
    set_budget(GLOBAL_DAY, Millicredits(15_000), initiator="test", now=world.now(), zone=zone)
    report_thresholds(world.services)
    assert sorted(event["percent"] for event in published()) == [50, 80]


def test_each_budget_has_its_own_thresholds(world: World) -> None:
    zone = world.services.settings.budget_timezone
    key = parse_budget_key("tenant:acme/month")
    set_budget(key, Millicredits(6_000), initiator="test", now=world.now(), zone=zone)
    set_budget(parse_budget_key("tenant:zero/day"), Millicredits(0), initiator="test", now=world.now(), zone=zone)
    world.run_until(submit(world, 1, tenant="acme"))
    report_thresholds(world.services)
    assert [(event["budget"], event["percent"]) for event in published()] == [("tenant:acme/month", 50)]


def test_thresholds_are_reported_again_on_a_new_day(world: World) -> None:
    world.run_until(submit(world, 5))
    report_thresholds(world.services)
    world.ahead += timedelta(days=1)
    world.run_until(submit(world, 5))
    report_thresholds(world.services)
    assert [event["percent"] for event in published()] == [50, 50]
    assert len({event["window"] for event in published()}) == 2


def test_threshold_reported_by_another_scheduler_is_not_repeated(world: World) -> None:
    world.run_until(submit(world, 5))
    BudgetWindow.update(fired=50).execute()
    report_thresholds(world.services)
    assert published() == []


def test_exhaustion_is_reported_once_until_the_limit_changes(world: World) -> None:
    world.run_until(submit(world, 9))
    deferred = [submit(world, 2) for _ in range(3)]
    with capture_logs() as lines:
        for job in deferred:
            world.run_until(job, JobState.DEFERRED)
    (line,) = [line for line in lines if "window" in line and "percent" not in line]
    assert (line["log_level"], line["budget"]) == ("warning", "global/day")
    (event,) = published("budget.exhausted")
    assert (event["budget"], event["limit_credits"], event["free_credits"]) == ("global/day", 30, 3)
    zone = world.services.settings.budget_timezone
    set_budget(GLOBAL_DAY, Millicredits(31_000), initiator="test", now=world.now(), zone=zone)
    world.run_until(submit(world, 3), JobState.DEFERRED)
    assert len(published("budget.exhausted")) == 2


@pytest.mark.parametrize(("text", "percents"), [("none", ()), ("90", (90,)), ("100, 25,25", (25, 100))])
def test_thresholds_can_be_set(text: str, percents: tuple[int, ...]) -> None:
    assert read_settings({"PARSEGATE_BUDGET_THRESHOLDS": text}, None).thresholds == percents


@pytest.mark.parametrize("text", ["0", "101", "half", "50;80", "-5", "5.5"])
def test_malformed_thresholds_are_refused(text: str) -> None:
    with pytest.raises(BadSetting, match=r"PARSEGATE_BUDGET_THRESHOLDS.*100"):
        read_settings({"PARSEGATE_BUDGET_THRESHOLDS": text}, None)
