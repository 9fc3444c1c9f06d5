"""A job that has its reservation, and is not sent yet, waits again if a limit falls below it."""

from datetime import timedelta

import pytest

from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import parse_budget_key
from models.jobs import queue, records
from models.money import budgets, ledger_check
from tests.support.database import KINDS, state_of
from tests.support.samples.documents import new_pdf
from tests.support.world import world_of

PAGE = 3000
"""One page of `cost_effective`, in millicredits."""


@pytest.fixture(params=KINDS)
def world(request, simulator, tmp_path):
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as made:
        yield made
        assert ledger_check.find_ledger_inconsistencies() == []


def change(world):
    return {"initiator": "test", "now": world.now(), "zone": world.services.settings.budget_timezone}


def set_limit(world, name, pages):
    budgets.set_budget(parse_budget_key(name), Millicredits(pages * PAGE), **change(world))
    queue.wake_deferred(world.now())


def reserve(world, count, tenant="acme"):
    """Submit one-page documents, and hold back the messages that would send them."""
    held, jobs = list(world.queue), []
    world.queue.clear()
    for number in range(count):
        pdf = new_pdf()
        pdf.add_page()
        pdf.set_font("Helvetica", size=12)
        pdf.cell(0, 10, f"Letter {number} of {tenant}")
        path = world.folder / f"{tenant}-{number}.pdf"
        path.write_bytes(bytes(pdf.output()))
        jobs.append(world.submit_file(path, tenant=tenant, user_id="bob"))
        while world.queue[0].actor_name != "start_parse":
            world.handle(world.queue.popleft())
        held.append(world.queue.popleft())
    world.queue.extend(held)
    assert {records.get_job(job.job_id).state for job in jobs} == {JobState.RESERVED}
    return jobs


def count_deferred(world, jobs):
    return sum(world.run_until(job, JobState.COMPLETED, JobState.DEFERRED).state == JobState.DEFERRED for job in jobs)


@pytest.mark.both_databases
@pytest.mark.parametrize("pages", [0, 2, 3])
def test_only_the_unsent_jobs_that_fit_a_lowered_limit_are_bought(world, pages):
    jobs = reserve(world, 3)

    set_limit(world, "global/day", pages)

    assert count_deferred(world, jobs) == 3 - pages
    assert world.stats()["credits_billed"] == 3 * pages
    set_limit(world, "global/day", 3)
    assert {world.run_until(job).state for job in jobs} == {JobState.COMPLETED}
    assert world.stats()["credits_billed"] == 9


@pytest.mark.parametrize("name", ["tenant:acme/month", "user@acme:bob/day", "each-user/day"])
def test_a_new_budget_stops_unsent_jobs(world, name):
    jobs = reserve(world, 2)

    set_limit(world, name, 0)

    assert count_deferred(world, jobs) == 2
    assert world.stats()["jobs_created"] == 0


def test_a_lowered_limit_leaves_another_tenants_jobs_alone(world):
    set_limit(world, "tenant:acme/day", 5)
    stopped = reserve(world, 1)
    others = reserve(world, 2, tenant="globex")

    set_limit(world, "tenant:acme/day", 0)

    assert (count_deferred(world, stopped), count_deferred(world, others)) == (1, 0)
    assert world.stats()["credits_billed"] == 6


def test_an_expired_increase_stops_unsent_jobs(world):
    set_limit(world, "global/day", 1)
    until = world.now() + timedelta(minutes=10)
    budgets.grant_extra(parse_budget_key("global/day"), Millicredits(PAGE), until, **change(world))
    jobs = reserve(world, 2)

    world.ahead += timedelta(minutes=11)

    assert count_deferred(world, jobs) == 1
    assert world.stats()["credits_billed"] == 3


def test_a_job_that_was_sent_is_finished_under_a_lowered_limit(world):
    [job] = reserve(world, 1)
    world.drain()

    set_limit(world, "global/day", 0)

    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["credits_billed"] == 3
