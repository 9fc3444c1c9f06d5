"""The provider's list proves nothing about a create call that is older than its 48 hours."""

import pytest

from domain.job.states import JobState
from domain.money.settlement import DriftKind
from models.jobs import attempts, records
from models.tables import BudgetWindow, Drift
from tests.support.database import KINDS
from tests.support.provider.proxy import PARSE
from tests.support.provider.scenarios import advance, delete, world_with_hooks


@pytest.fixture(params=KINDS)
def world(request, hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path, request.param) as built:
        yield built


def in_doubt(world, fault):
    world.faults(**{fault: 1})
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(**{fault: 0})
    world.settle_simulator()
    return job


def list_nothing(call):
    if (call.method, call.path.partition("?")[0]) == ("GET", PARSE):
        call.response_json["items"] = []


def test_a_job_that_has_left_the_list_stays_in_the_ledger_and_gets_its_result(world, hooks):
    job = in_doubt(world, "create_answer_lost")
    hooks.on_response = list_nothing
    advance(world, hours=49)
    job = world.run_until(job)
    first, second = attempts.for_job(job.job_id)
    drift = Drift.get(Drift.attempt == first.attempt_id)
    assert (job.state, drift.kind, drift.explained_at) == (JobState.COMPLETED, DriftKind.NEVER_REPORTED, None)
    assert (first.assumed, first.billed) == (True, first.estimate)
    assert sum(window.spent for window in BudgetWindow.select()) == job.cost == first.estimate + second.billed
    delete(world, job)


def test_a_cancelled_job_gets_the_discrepancy_and_is_not_sent_again(world, hooks):
    job = in_doubt(world, "create_answer_lost")
    world.cancel(job)
    hooks.on_response = list_nothing
    advance(world, 2, hours=49)
    assert (Drift.get().kind, world.stats()["jobs_created"]) == (DriftKind.NEVER_REPORTED, 1)
    assert records.get_job(job.job_id).cost == world.stats()["credits_billed"] * 1000


@pytest.mark.parametrize(("fault", "hours"), [("create_500_before", 47), ("create_answer_lost", 49)])
def test_a_recent_absence_or_an_old_job_that_is_listed_is_no_discrepancy(world, fault, hours):
    job = in_doubt(world, fault)
    advance(world, hours=hours)
    job = world.run_until(job)
    assert (job.state, Drift.select().count(), world.stats()["jobs_created"]) == (JobState.COMPLETED, 0, 1)
    assert job.cost == world.stats()["credits_billed"] * 1000
