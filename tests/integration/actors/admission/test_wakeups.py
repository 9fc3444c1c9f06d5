"""No wakeup is lost when budget or capacity is released during admission."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from actors.admission import admit as admission_step
from actors.admission.admission_pass import AdmissionPass
from actors.admission.admit import admit_after, admit_waiting
from actors.context import LEASE, Context
from actors.steps.budget_check import check_budget, check_waiting
from domain.job.states import AttemptState, JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.settings import Mode
from llamaparse.simulator import RunningSimulator
from models.admin.runtime_settings import Cached, read_flags, set_mode
from models.jobs import queue, records
from models.jobs.snapshot import get_snapshot
from models.tables import Attempt, Job
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.money import limit
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of

pytestmark = pytest.mark.both_databases

FOUR_CREDITS = "0.005"
"""In dollars; a page costs three."""


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(
            simulator, tmp_path, PARSEGATE_DAILY_BUDGET_USD=FOUR_CREDITS, PARSEGATE_BUDGET_TIMEZONE=noon_zone()
        ) as made,
    ):
        yield made


def enqueue_and_admit(world: World, count: int) -> list[Job]:
    """Queue `count` one-page jobs and run admission, without sending any."""
    made = []
    for _ in range(count):
        job, due_at = world.submit_sample(), world.now() + LEASE
        price = Millicredits(3000)
        assert arrange.enqueue(job, pages=1, pages_guessed=False, estimate=price, work_key=None, due_at=due_at)
        made.append(job)
    admit_waiting(world.services)
    return [records.get_job(job.job_id) for job in made]


def is_due(world: World, job: Job) -> bool:
    due_at = records.get_job(job.job_id).due_at
    return due_at is not None and due_at <= world.now()


def test_job_woken_while_being_refused_stays_due(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """The budget is raised after the pass refuses the job but before that is recorded."""

    def interrupted(services: Context, **kwargs: Any) -> AdmissionPass:
        done = admit_waiting(services, **kwargs)
        queue.wake_deferred(services.clock())
        return done

    _, late = enqueue_and_admit(world, 2)
    assert late.state == JobState.DEFERRED
    check_budget(world.services, get_snapshot(late.job_id))
    assert not is_due(world, late)
    monkeypatch.setattr("actors.admission.admit.admit_waiting", interrupted)
    check_budget(world.services, get_snapshot(late.job_id))
    assert is_due(world, late)


@pytest.mark.parametrize("first_pass", ["scheduler", "review", "new job"])
def test_switch_to_local_mode_starts_deferred_jobs_despite_a_cached_mode(world: World, first_pass: str) -> None:
    """The cache's clock stands still, so the mode from before the switch never expires."""
    flags = Cached(read_flags, monotonic=lambda: 0.0)
    world.services = replace(world.services, flags=flags, mode=lambda: flags().mode(Mode.REAL).mode)
    _, late = enqueue_and_admit(world, 2)
    assert late.state == JobState.DEFERRED
    new = world.submit_sample() if first_pass == "new job" else None

    set_mode(Mode.LOCAL, Mode.REAL, initiator="me", now=world.now())
    queue.wake_next(world.now())
    if first_pass == "scheduler":
        check_waiting(world.services)
    elif first_pass == "review":
        check_budget(world.services, get_snapshot(late.job_id))
    else:
        check_budget(world.services, get_snapshot(new.job_id))

    assert records.get_job(late.job_id).state == JobState.RESERVED


def test_never_made_attempt_wakes_deferred_jobs(world: World) -> None:
    first, late = enqueue_and_admit(world, 2)
    assert not is_due(world, late)
    unsent = Attempt.get(Attempt.job == first.job_id)
    assert arrange.never_made(unsent, AttemptState.OPEN, why="it was not sent", now=world.now())
    assert is_due(world, late)


def test_sending_all_jobs_at_once_admits_the_next_ones(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """No worker sees the halfway point: all jobs are sent before the first one checks."""
    monkeypatch.setattr(admission_step, "MAX_UNSENT", 4)
    limit(GLOBAL_DAY, None)
    first, *_ = enqueue_and_admit(world, 6)
    assert Attempt.select().count() == 4
    Attempt.update(state=AttemptState.SUBMITTING).execute()
    admit_after(world.services, first)
    assert Attempt.select().count() == 6


def test_deferred_jobs_are_admitted_when_send_capacity_frees_up(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """After the budget is raised, the jobs wait only for the unsent backlog to drain."""
    monkeypatch.setattr(admission_step, "MAX_UNSENT", 4)
    first, *_ = enqueue_and_admit(world, 6)
    assert Attempt.select().count() == 1
    limit(GLOBAL_DAY, None)
    queue.wake_deferred(world.now())
    check_waiting(world.services)
    assert Attempt.select().count() == 4
    Attempt.update(state=AttemptState.SUBMITTING).execute()
    admit_after(world.services, first)
    assert Attempt.select().count() == 6
