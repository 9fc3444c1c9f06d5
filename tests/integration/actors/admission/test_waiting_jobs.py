"""Jobs waiting for budget: price changes, results that become reusable, and invalid page counts."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.scheduler.loop import sweep
from domain.job.states import JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period
from llamaparse.simulator import RunningSimulator
from models.jobs import queue, records
from models.money import budgets, ledger_check
from models.tables import Job
from tests.support.database import state_of
from tests.support.world import World, random_uuid, world_of

NOON = datetime(2030, 4, 15, 12, 0, tzinfo=UTC)
TOMORROW = NOON.date() + timedelta(days=1)
CREDITS = 3000
"""One page of `cost_effective`, in millicredits."""


@pytest.fixture
def world(simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    """At noon, so that no test runs over midnight unless it means to; from tomorrow on a page costs a credit more."""
    prices = f"cost_effective=3; {TOMORROW}: cost_effective=4"
    settings = {"PARSEGATE_PRICES": prices, "PARSEGATE_BUDGET_TIMEZONE": "UTC"}
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, **settings) as built:
        built.ahead = NOON - datetime.now(UTC)
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def submit(world: World, text: str, **fields: Any) -> Job:
    """A document of one page."""
    path = world.folder / f"{random_uuid()}.txt"
    path.write_text(text)
    job = world.submit_file(path, options={"page_ranges": {"max_pages": 1}}, **fields)
    world.drain()
    return records.get_job(job.job_id)


def limit(world: World, key: BudgetKey, amount: int) -> None:
    """Set a budget and recheck deferred jobs."""
    zone = world.services.settings.budget_timezone
    budgets.set_budget(key, Millicredits(amount), initiator="test", now=world.now(), zone=zone)
    queue.wake_deferred(world.now())
    sweep(world.services)
    world.drain()


@pytest.mark.parametrize("is_first", [True, False], ids=["first in line", "behind one who waits on"])
def test_deferred_job_reuses_a_result_paid_for_by_another_job(world: World, is_first: bool) -> None:
    poor, rich = uuid4(), uuid4()
    key = BudgetKey(BudgetScope.USER, Period.DAY, str(poor))
    limit(world, key, CREDITS)
    world.run_until(submit(world, "first", user_id=poor))
    others = [] if is_first else [submit(world, "another", user_id=poor)]
    waiting = submit(world, "the same", user_id=poor)
    assert waiting.state == JobState.DEFERRED
    assert world.run_until(submit(world, "the same", user_id=rich)).provenance == Provenance.REAL
    limit(world, key, CREDITS)
    ended = world.run_until(waiting)
    assert (ended.state, ended.provenance, ended.cost) == (JobState.COMPLETED, Provenance.CACHED, 0)
    assert all(records.get_job(job.job_id).state == JobState.DEFERRED for job in others)


def test_deferred_jobs_report_their_cost_at_the_current_price(world: World) -> None:
    month = BudgetKey(BudgetScope.GLOBAL, Period.MONTH)
    limit(world, month, 2 * CREDITS)
    world.run_until(submit(world, "first"))
    world.run_until(submit(world, "second"))
    waiting = [submit(world, "third"), submit(world, "fourth")]
    assert {job.estimate for job in waiting} == {3000}
    world.ahead += timedelta(days=1)
    limit(world, month, 2 * CREDITS + 1000)
    for job in waiting:
        found = records.get_job(job.job_id)
        assert (found.state, found.estimate) == (JobState.DEFERRED, 4000)
        assert re.findall(r"\d+", found.message)[:3] == ["1", "7", "4"]


def test_existing_result_is_reused_even_if_parsing_would_exceed_the_budget(world: World) -> None:
    world.run_until(submit(world, "dear"))
    limit(world, GLOBAL_DAY, CREDITS - 1)
    assert submit(world, "another").reason == "over_a_whole_window"
    ended = world.run_until(submit(world, "dear"))
    assert (ended.state, ended.provenance, ended.cost) == (JobState.COMPLETED, Provenance.CACHED, 0)


@pytest.mark.parametrize(
    ("name", "content", "options", "reason"),
    [
        ("a.txt", b"\f" * 1_000_001, {}, "TOO_MANY_PAGES"),
        ("a.pdf", None, {"page_ranges": {"target_pages": "7-9"}}, "no_such_pages"),
    ],
)
def test_job_that_cannot_be_priced_fails_before_anything_is_sent(
    world: World, name: str, content: bytes | None, options: dict[str, Any], reason: str
) -> None:
    if content is None:
        job = world.submit_sample(options=options)
    else:
        (world.folder / name).write_bytes(content)
        job = world.submit_file(world.folder / name, options=options)
    ended = world.run_until(job)
    assert (ended.state, ended.reason, world.stats()["requests"]) == (JobState.FAILED, reason, 0)
