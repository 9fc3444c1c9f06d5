"""Whoever waits goes as soon as he can: nobody is forgotten where money or a place comes free at an odd moment."""

from __future__ import annotations

from collections.abc import Iterator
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
from llamaparse.simulator import RunningSimulator
from models.jobs import queue, records
from models.jobs.snapshot import get_snapshot
from models.tables import Attempt, Job
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.money import limit
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of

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


def admitted_of(world: World, count: int) -> list[Job]:
    """So many documents of a page, of which those that may go are admitted, and none is sent."""
    made = []
    for _ in range(count):
        job, due_at = world.order_sample(), world.now() + LEASE
        price = Millicredits(3000)
        assert arrange.enqueue(job, pages=1, pages_guessed=False, estimate=price, work_key=None, due_at=due_at)
        made.append(job)
    admit_waiting(world.services)
    return [records.get_job(job.job_id) for job in made]


def is_due(world: World, job: Job) -> bool:
    due_at = records.get_job(job.job_id).due_at
    return due_at is not None and due_at <= world.now()


def test_who_is_woken_while_he_is_refused_stays_due(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """The round has refused him; before that is written down, the budget is raised."""

    def interrupted(services: Context, **said: Any) -> AdmissionPass:
        done = admit_waiting(services, **said)
        queue.wake_deferred(services.clock())
        return done

    _, late = admitted_of(world, 2)
    assert late.state == JobState.DEFERRED
    check_budget(world.services, get_snapshot(late.job_id))
    assert not is_due(world, late)
    monkeypatch.setattr("actors.admission.admit.admit_waiting", interrupted)
    check_budget(world.services, get_snapshot(late.job_id))
    assert is_due(world, late)


def test_what_was_never_made_makes_way(world: World) -> None:
    first, late = admitted_of(world, 2)
    assert not is_due(world, late)
    unsent = Attempt.get(Attempt.job == first.job_id)
    assert arrange.never_made(unsent, AttemptState.OPEN, why="it was not sent", now=world.now())
    assert is_due(world, late)


def test_many_who_send_at_once_let_the_next_ones_in(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """None of them sees that half are sent: when the first one looks, all are."""
    monkeypatch.setattr(admission_step, "MAX_UNSENT", 4)
    limit(GLOBAL_DAY, None)
    first, *_ = admitted_of(world, 6)
    assert Attempt.select().count() == 4
    Attempt.update(state=AttemptState.SUBMITTING).execute()
    admit_after(world.services, first)
    assert Attempt.select().count() == 6


def test_whom_a_raised_budget_lets_in_later_is_not_forgotten(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """They were deferred, and wait only because so many are on their way: when those are sent, they go."""
    monkeypatch.setattr(admission_step, "MAX_UNSENT", 4)
    first, *_ = admitted_of(world, 6)
    assert Attempt.select().count() == 1
    limit(GLOBAL_DAY, None)
    queue.wake_deferred(world.now())
    check_waiting(world.services)
    assert Attempt.select().count() == 4
    Attempt.update(state=AttemptState.SUBMITTING).execute()
    admit_after(world.services, first)
    assert Attempt.select().count() == 6
