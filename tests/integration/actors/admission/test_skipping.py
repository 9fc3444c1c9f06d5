"""A new job skips a queue whose jobs are all still refused, and the order is as if it had queued."""

from datetime import timedelta

import pytest

from actors.admission import admit as admission_step
from actors.admission import at_once
from actors.admission.admit import admit_waiting
from actors.steps import budget_check
from actors.steps.send import start_parse, upload_file
from domain.job.states import JobState
from domain.money.budgets import parse_budget_key
from domain.settings import Mode
from models.jobs import queue, records
from models.jobs.snapshot import get_snapshot
from models.money.budgets import remove_budget
from tests.support.database import KINDS, state_of
from tests.support.new_jobs import admit, admitted_among, new_job, set_limit, submit
from tests.support.world import world_of

ACME = "tenant:acme/day"


@pytest.fixture(params=KINDS)
def world(request, simulator, tmp_path):
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as made:
        yield made


@pytest.fixture
def queued(monkeypatch):
    """The ids of the jobs that went through the queue."""
    ids = []
    queue_priced = budget_check.queue_priced

    def record(context, snapshot, *arguments):
        ids.append(snapshot.job.job_id)
        queue_priced(context, snapshot, *arguments)

    monkeypatch.setattr(budget_check, "queue_priced", record)
    return ids


def backlog(world, count, tenant="acme"):
    """Defer jobs of two pages by their tenant's budget of ten, which has one left."""
    set_limit(world, f"tenant:{tenant}/day", 10)
    submit(world, tenant, pages=9)
    jobs = [submit(world, tenant, pages=2) for _ in range(count)]
    assert {job.state for job in jobs} == {JobState.DEFERRED}
    return jobs


def make_room(world, way):
    """Let the backlog of acme fit, without waking it."""
    if way == "reset":
        world.ahead += timedelta(days=1)
    elif way == "raised":
        set_limit(world, ACME, 20)
    else:
        zone = world.services.settings.budget_timezone
        remove_budget(parse_budget_key(ACME), initiator="test", now=world.now(), zone=zone)


@pytest.mark.parametrize("tenant", ["globex", "acme"])
def test_a_job_that_fits_skips_refused_ones(world, queued, tenant):
    backlog(world, 1)
    job = submit(world, tenant)
    assert (job.state, job.job_id in queued) == (JobState.RESERVED, False)


def test_a_job_skips_one_that_no_reset_helps(world, queued):
    """Nothing has reserved in the budget's new window, so that has no row."""
    backlog(world, 1)
    set_limit(world, ACME, 1)
    world.ahead += timedelta(days=1)
    job = submit(world, "globex")
    assert (job.state, job.job_id in queued) == (JobState.RESERVED, False)


@pytest.mark.parametrize("way", ["reset", "raised", "removed"])
def test_waiting_jobs_that_fit_start_before_their_tenants_next_one(world, way):
    waiting = backlog(world, 2)
    submit(world, "globex")
    make_room(world, way)
    jobs = [*waiting, submit(world)]
    assert admitted_among(jobs) == jobs


def test_a_job_does_not_take_room_that_appears_while_it_is_admitted(world, monkeypatch):
    waiting = backlog(world, 1)
    find_balances = at_once.find_balances

    def raise_after_reading(*arguments):
        balances = find_balances(*arguments)
        set_limit(world, ACME, 11)
        return balances

    monkeypatch.setattr(at_once, "find_balances", raise_after_reading)
    later = submit(world, pages=2)
    assert admitted_among([*waiting, later]) == waiting


def test_a_backlog_makes_up_the_turns_in_which_it_was_skipped_and_then_tenants_alternate(world):
    waiting = backlog(world, 5)
    for _ in range(2):
        submit(world, "globex")
    make_room(world, "reset")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(admission_step, "MAX_UNSENT", 0)
        later = [submit(world, "globex") for _ in range(3)]
    admit_waiting(world.services)
    order = [job.tenant for job in admitted_among([*waiting, *later])]
    assert order == ["acme", "acme", "acme", "globex", "acme", "globex", "acme", "globex"]


def test_two_backlogs_take_turns_after_a_reset(world):
    set_limit(world, "each-tenant/day", 10)
    for tenant in ("acme", "globex"):
        submit(world, tenant, pages=9)
    waiting = [submit(world, tenant, pages=2) for tenant in ("acme", "acme", "globex", "globex")]
    submit(world, "initech")
    make_room(world, "reset")
    later = submit(world)
    assert [job.tenant for job in admitted_among([*waiting, later])] == ["acme", "globex", "acme", "globex", "acme"]


def test_a_job_that_has_to_wait_again_goes_before_its_tenants_later_ones(world):
    set_limit(world, ACME, 3)
    first, second = submit(world, pages=2), submit(world, pages=2)
    for _ in range(2):
        submit(world, "globex")
    set_limit(world, ACME, 1)
    for step in (upload_file, start_parse):
        step(world.services, get_snapshot(first.job_id))
    assert queue.next_waiting(queue.Blocked()) == first
    assert records.get_job(second.job_id).state == JobState.DEFERRED


def test_a_job_does_not_skip_one_that_waits_only_for_its_turn(world, monkeypatch):
    backlog(world, 1)
    submit(world, "globex")
    with monkeypatch.context() as patch:
        patch.setattr(admission_step, "MAX_UNSENT", 0)
        earlier = submit(world, "globex")
    jobs = [earlier, submit(world, "globex")]
    assert admitted_among(jobs) == jobs


def queue_for_their_turn(world, count, tenant="globex", **fields):
    """Jobs that fit, and that no admission pass has reached yet."""
    submit(world, tenant, **fields)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(admission_step, "MAX_UNSENT", 0)
        jobs = [submit(world, tenant, **fields) for _ in range(count)]
    assert admitted_among(jobs) == []
    return jobs


def test_a_job_empties_a_short_queue_instead_of_joining_it(world, queued):
    backlog(world, 1)
    jobs = [*queue_for_their_turn(world, 2), submit(world, "globex")]
    assert admitted_among(jobs) == jobs
    assert jobs[-1].job_id not in queued


def test_a_job_admits_none_that_would_be_behind_it(world):
    first, second = queue_for_their_turn(world, 2)
    other = submit(world, "initech")
    assert admitted_among([first, second, other]) == [first, other]


def test_an_urgent_job_admits_no_less_urgent_one(world):
    waiting = queue_for_their_turn(world, 1)
    urgent = submit(world, "globex", priority=9)
    assert admitted_among([*waiting, urgent]) == [urgent]


def test_a_job_that_is_about_to_be_deferred_makes_no_other_job_queue(world, queued, monkeypatch):
    backlog(world, 1)
    refused, other = new_job(world, pages=2), new_job(world, "globex")

    def admit_other_first(context, newcomer):
        assert admit(world, other).state == JobState.RESERVED
        return admit_waiting(context, newcomer)

    monkeypatch.setattr(admission_step, "admit_waiting", admit_other_first)
    assert admit(world, refused).state == JobState.DEFERRED
    assert other.job_id not in queued


def test_in_local_mode_no_waiting_job_counts_as_refused(world):
    [waiting] = backlog(world, 1)
    world.mode = Mode.LOCAL
    submit(world, "globex")
    assert records.get_job(waiting.job_id).state == JobState.RESERVED
