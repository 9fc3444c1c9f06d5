"""Every wait for the provider is bounded, so no job or reservation stays open forever."""

from datetime import timedelta

import pytest

from domain.job.states import JobState
from models.jobs import records
from models.tables import Attempt, BudgetWindow, Drift
from tests.support.provider.proxy import PARSE, answering, nothing
from tests.support.provider.scenarios import advance, submit, world_with_hooks


@pytest.fixture
def world(hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path) as built:
        yield built


def reserved():
    return sum(window.reserved for window in BudgetWindow.select())


@pytest.mark.parametrize(("status", "hours"), [(500, 26), (401, 30 * 24)])
def test_a_job_that_can_never_be_fetched_fails_and_is_settled(world, hooks, status, hours):
    job = world.run_until(submit(world), JobState.PARSING)
    hooks.on_request = answering("GET", f"{PARSE}/", status)
    advance(world, minutes=1)
    advance(world, hours=hours - 1)
    assert records.get_job(job.job_id).state == JobState.PARSING
    advance(world, 2, hours=1)
    assert (records.get_job(job.job_id).reason, Attempt.get().assumed, reserved()) == ("no_result", True, 0)


def test_one_failed_request_after_a_long_downtime_does_not_fail_a_job(world, hooks):
    job = world.run_until(submit(world), JobState.PARSING)
    hooks.on_request = answering("GET", f"{PARSE}/", 502)
    advance(world, days=3)
    hooks.on_request = nothing
    assert world.run_until(job).state == JobState.COMPLETED


def test_a_job_that_the_provider_never_cancels_is_settled_in_the_end(world, hooks):
    world.faults(job_stuck=1)
    job = world.run_until(submit(world), JobState.PARSING)
    hooks.on_request = answering("POST", f"{PARSE}/", 400)
    world.cancel(job)
    advance(world, 2, hours=12)
    assert reserved() > 0
    advance(world, 2, hours=3)
    assert (Attempt.get().assumed, reserved()) == (True, 0)


def test_requests_to_cancel_a_stuck_job_back_off(world, hooks):
    world.faults(job_stuck=1)
    job = world.run_until(submit(world), JobState.PARSING)
    hooks.on_request = answering("POST", f"{PARSE}/", 400)
    advance(world, hours=2)
    advance(world, minutes=1)
    assert records.get_job(job.job_id).due_at - world.now() > timedelta(seconds=30)


def test_unresolvable_in_doubt_job_fails_without_a_second_payment(world, hooks):
    world.faults(create_answer_lost=1)
    job = world.run_until(submit(world), JobState.IN_DOUBT)
    hooks.on_request = answering("GET", PARSE, 500)
    advance(world, days=29)
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    advance(world, 2, days=2)
    ended = records.get_job(job.job_id)
    assert (ended.reason, ended.cost, reserved()) == ("no_result", Attempt.get().estimate, 0)
    assert world.stats()["jobs_created"] == 1


def test_cost_polling_stops_when_the_provider_job_is_gone(world, hooks):
    world.faults(usage_zero=1)
    world.run_until(submit(world))
    hooks.on_request = answering("GET", f"{PARSE}/", 404)
    advance(world, 10, days=5)
    assert Drift.get().due_at is None
