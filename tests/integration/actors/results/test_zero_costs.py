"""A bill of 0 ends at whatever the provider finally reports, and a doubtful one keeps its share of the budget."""

import pytest

from domain.job.states import JobState
from domain.job.submission import NO_USER
from domain.money.budgets import applicable_budgets
from models.jobs.records import get_job
from models.jobs.snapshot import get_snapshot
from models.money import budgets
from models.money.usage import Calendar, GroupBy, UsageFilter, usage_report
from models.storage.results import is_intact, read_pages
from models.tables import FollowUp
from tests.support.database import KINDS
from tests.support.provider.scenarios import advance, is_create, is_get, submit, world_with_hooks

TEXT = "The same letter."


@pytest.fixture(params=KINDS)
def world(request, hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path, request.param) as built:
        built.faults(cache_hit_unmarked=1)
        yield built


def billing(credits):
    """A hook that makes the provider report this cost for every job."""

    def tell(call):
        if is_get(call) and call.response_json["job"].get("usage") is not None:
            call.response_json["job"]["usage"]["credits"] = credits

    return tell


def spent(world):
    """The millicredits spent, which the budget and the usage report must agree on."""
    settings = world.services.settings
    key = applicable_budgets("default", NO_USER, None)[0]
    amount = budgets.get_balance(key, world.now(), settings.budget_timezone).spent
    usage = usage_report(GroupBy.TENANT, UsageFilter(), Calendar.from_settings(settings))
    assert usage.total.billed == amount
    return amount


@pytest.mark.parametrize("change", [{"tier": "fast"}, {"options": {"crop_box": {"top": 0.1}}}], ids=["tier", "options"])
def test_a_zero_for_another_request_with_the_same_bytes_keeps_the_budget_until_it_is_corrected(world, hooks, change):
    first = world.run_until(submit(world, "a.txt", TEXT, **change))
    hooks.on_response = billing(0)
    second = world.run_until(submit(world, "b.txt", TEXT))
    advance(world, 3, seconds=6)
    assert (second.provenance, spent(world)) == ("real", first.cost + second.estimate)
    hooks.on_response = billing(2)
    advance(world, minutes=1)
    assert (get_job(second.job_id).cost, spent(world)) == (2000, first.cost + 2000)


def test_a_lasting_zero_for_the_same_bytes_is_accepted_in_the_end(world, hooks):
    world.run_until(submit(world, "a.txt", TEXT, tier="fast"))
    hooks.on_response = billing(0)
    second = world.run_until(submit(world, "b.txt", TEXT))
    assert second.cost == second.estimate > 0
    advance(world, hours=25)
    assert get_job(second.job_id).cost == 0


def test_a_zero_that_looked_like_a_cache_hit_is_corrected(world, hooks):
    world.run_until(submit(world, "a.txt", TEXT))
    second = world.run_until(submit(world, "b.txt", TEXT))
    advance(world, 3, seconds=6)
    assert (second.cost, second.provenance) == (0, "cached")
    hooks.on_response = billing(3)
    advance(world, 2, minutes=1)
    second = get_job(second.job_id)
    assert (second.cost, second.provenance, spent(world), FollowUp.select().count()) == (3000, "real", 6000, 0)
    store = world.services.store
    assert (read_pages(store, second)["provenance"], is_intact(store, second)) == ("real", True)


def test_a_cache_hit_ends_at_zero_and_the_checks_stop(world):
    world.run_until(submit(world, "a.txt", TEXT))
    second = world.run_until(submit(world, "b.txt", TEXT))
    assert FollowUp.select().count() == 1
    advance(world, 5, days=1)
    assert (get_job(second.job_id).cost, FollowUp.select().count()) == (0, 0)


def test_a_failed_jobs_zero_is_corrected(world, hooks):
    world.faults(job_fails=1, failure_billed=1, usage_zero_once=1)
    job = world.run_until(submit(world))
    assert (job.state, job.cost) == ("failed", 0)
    advance(world, seconds=6)
    assert (get_job(job.job_id).cost, spent(world)) == (3000, 3000)


def test_a_failed_jobs_first_zero_does_not_free_its_budget(world):
    key = applicable_budgets("default", NO_USER, None)[0]
    budgets.set_budget(key, 6000, initiator="test", now=world.now(), zone=world.services.settings.budget_timezone)
    world.faults(job_fails=1, failure_billed=1, usage_zero_once=1)
    world.run_until(submit(world))
    world.faults(job_fails=0, usage_zero_once=0)
    second = submit(world, "b.txt")
    advance(world, 3, seconds=6)
    assert (get_job(second.job_id).state, spent(world), world.stats()["jobs_created"]) == ("deferred", 3000, 1)


def test_a_failed_jobs_zero_is_corrected_after_it_was_accepted(world, hooks):
    world.faults(job_fails=1)
    hooks.on_response = billing(0)
    job = world.run_until(submit(world))
    advance(world, 2, seconds=6)
    assert get_snapshot(job.job_id).attempts[0].billed == 0
    hooks.on_response = billing(3)
    advance(world, minutes=1)
    assert (get_job(job.job_id).cost, spent(world)) == (3000, 3000)


def test_a_zero_after_a_timed_out_attempt_is_not_taken_for_a_cache_hit(world, hooks):
    world.faults(job_timeout=1)
    hooks.on_response = lambda call: is_create(call) and world.faults(job_timeout=0, usage_zero_once=1)
    job = world.run_until(submit(world))
    assert (job.provenance, job.cost) == ("real", 3000)


def test_a_zero_for_a_job_that_was_cancelled_too_late_keeps_the_budget(world, hooks):
    job = world.run_until(submit(world), JobState.PARSING)
    world.wait_for_provider_completion()
    hooks.on_response = billing(0)
    world.cancel(job)
    advance(world, seconds=1)
    assert spent(world) == job.estimate > 0
    hooks.on_response = billing(2)
    advance(world, seconds=6)
    assert (get_job(job.job_id).cost, spent(world)) == (2000, 2000)
