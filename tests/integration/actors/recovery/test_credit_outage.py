"""A provider account without credits is one outage, however often it is probed."""

from datetime import timedelta
from itertools import pairwise

import pytest

from actors.admission import admit, waiting
from actors.scheduler.loop import sweep
from actors.steps.send import UPLOAD_LEASE_S
from domain.job.states import JobState
from domain.job.waiting import wait_cause_of
from domain.settings import Mode
from models.admin.credit_outage import end_outage, is_out_of_credits
from models.admin.runtime_settings import clear_exhausted, mark_exhausted
from models.jobs import queue, records
from models.money.ledger_check import find_ledger_inconsistencies
from models.tables import Attempt, Delivery, Job
from tests.support.database import KINDS, state_of
from tests.support.world import world_of

PAUSE = timedelta(seconds=301)


@pytest.fixture
def policy():
    return "defer"


@pytest.fixture(params=KINDS)
def world(request, policy, simulator, tmp_path):
    settings = {"PARSEGATE_ON_BUDGET_EXHAUSTED": policy}
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, **settings) as built:
        built.faults(payment_required=1)
        yield built
        assert find_ledger_inconsistencies() == []


def submit(world, name, **fields):
    path = world.folder / f"{name}.txt"
    path.write_text(f"A letter to {name}.")
    return world.submit_file(path, **fields)


def submit_all(world, *names):
    jobs = [submit(world, name) for name in names]
    world.drain()
    return jobs


def wait(world, duration=PAUSE):
    world.ahead += duration
    world.services.flags.invalidate()
    sweep(world.services)


def probe(world, times=1):
    for _ in range(times):
        wait(world)
        world.drain()
        wait(world, timedelta(seconds=3))  # The jobs that waited for the probe are reviewed.
        world.drain()


def count_events(event_type):
    return Delivery.select().where(Delivery.event_type == event_type).count()


def is_reported(world):
    return is_out_of_credits(world.mode, world.now())


def states():
    return [job.state for job in Job.select().order_by(Job.created_at)]


@pytest.mark.parametrize("names", [["ada"], ["ada", "bob", "eve"], ["ada", "ada", "bob"]])
def test_an_hour_without_credits_is_one_event_and_no_history_grows(world, names):
    jobs = submit_all(world, *names)
    probe(world)
    rows = [len(records.history(job.job_id)) for job in jobs]
    attempts = Attempt.select().count()
    probe(world, 11)
    assert (count_events("budget.exhausted"), count_events("document.deferred")) == (1, len(jobs))
    assert [len(records.history(job.job_id)) for job in jobs] == rows
    assert Attempt.select().count() == attempts + 11

    world.faults(payment_required=0)
    probe(world)
    for job in jobs:
        assert world.run_until(job, rounds=20).state == JobState.COMPLETED
        steps = [step for step in records.history(job.job_id) if step.attempt_id is None]
        assert all(earlier.after == later.before for earlier, later in pairwise(steps))
    assert world.stats()["jobs_created"] == len(set(names))


def test_the_outage_is_reported_throughout_a_probe_and_ends_with_an_accepted_job(world):
    submit_all(world, "ada")
    wait(world, 10 * PAUSE)
    while world.queue:
        assert is_reported(world)
        world.handle(world.queue.popleft())
    assert is_reported(world)
    world.faults(payment_required=0)
    probe(world)
    assert not is_reported(world)


def test_all_jobs_start_with_the_first_accepted_one_and_a_later_outage_is_a_new_event(world):
    submit_all(world, "ada", "bob", "eve")
    world.faults(payment_required=0)
    wait(world)
    world.drain()
    assert states() == [JobState.PARSING] * 3
    world.faults(payment_required=1)
    submit_all(world, "kim")
    assert count_events("budget.exhausted") == 2


def test_ending_the_pause_without_buying_credits_is_no_new_outage(world):
    submit_all(world, "ada")
    clear_exhausted()
    queue.wake_deferred(world.now())
    wait(world, timedelta(seconds=1))
    world.drain()
    assert (Attempt.select().count(), count_events("budget.exhausted"), is_reported(world)) == (2, 1, True)


def test_a_job_that_arrives_during_a_successful_probe_is_not_deferred(world):
    submit_all(world, "ada", "bob")
    world.faults(payment_required=0)
    wait(world)
    submit_all(world, "eve")
    assert (states(), count_events("document.deferred")) == ([JobState.PARSING] * 3, 2)


def test_another_job_probes_if_the_first_is_cancelled(world):
    first, second = submit_all(world, "ada", "bob")
    world.faults(payment_required=0)
    wait(world)
    world.handle_until("upload_file")
    world.cancel(first)
    assert world.run_until(second, rounds=20).state == JobState.COMPLETED


def test_a_local_job_does_not_wait_for_the_probe(world):
    submit_all(world, "ada", "bob")
    wait(world)
    world.handle_until("upload_file")
    assert world.run_until(submit(world, "eve", mode="mock"), rounds=1).state == JobState.COMPLETED


@pytest.mark.parametrize("policy", ["reject", "mock"])
def test_without_waiting_jobs_the_report_lapses_and_the_outage_is_still_one_event(world):
    for name in ("ada", "bob"):
        submit_all(world, name)
        probe(world)
        assert is_reported(world)
        probe(world)
        assert not is_reported(world)
    assert count_events("budget.exhausted") == 1
    world.faults(payment_required=0)
    submit_all(world, "eve", "kim")
    assert states()[2:] == [JobState.PARSING] * 2


def test_local_mode_needs_no_credits(world):
    submit_all(world, "ada")
    world.mode = Mode.LOCAL
    assert not is_reported(world)


def test_an_expired_pause_of_an_earlier_release_is_no_outage(world):
    mark_exhausted(world.now() - timedelta(seconds=1), "402", now=world.now() - PAUSE)
    assert not is_reported(world)
    submit_all(world, "ada")
    assert count_events("budget.exhausted") == 1


def test_a_probe_whose_worker_died_does_not_hold_up_the_others_for_its_whole_lease(world):
    first, second = submit_all(world, "ada", "bob")
    world.faults(payment_required=0)
    wait(world)
    world.handle_until("upload_file")
    records.postpone(records.get_job(first.job_id), world.services.after(UPLOAD_LEASE_S), counts=False)
    assert world.run_until(second, rounds=60).state == JobState.COMPLETED


@pytest.mark.parametrize("fault", ["create_500_before", "create_answer_lost"])
def test_a_probe_in_doubt_does_not_hold_up_the_others(world, fault):
    submit_all(world, "ada", "bob")
    world.faults(payment_required=0, **{fault: 1})
    probe(world)
    assert JobState.DEFERRED not in states()


def test_a_backlog_no_longer_waits_for_credits_once_the_outage_has_ended(world, monkeypatch):
    submit_all(world, "ada", "bob", "eve", "joe")
    assert {wait_cause_of(job) for job in Job.select()} == {"credits"}

    monkeypatch.setattr(admit, "MAX_UNSENT", 0)
    end_outage(sent_at=world.now())
    world.services.flags.invalidate()
    for job in Job.select():
        waiting.review(world.services, job)

    assert {(job.state, wait_cause_of(job)) for job in Job.select()} == {(JobState.DEFERRED, None)}
