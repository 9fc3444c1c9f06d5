"""New jobs are admitted side by side on PostgreSQL. The budget holds, no page is paid twice, and the order is kept."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import timedelta
from functools import partial

import psycopg
import pytest

from actors.admission import admit as admission_step
from actors.admission.admit import admit_waiting
from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from models.db.database import close_connection
from models.jobs import records
from models.money.budgets import get_balance
from models.tables import Attempt, LedgerEntry
from tests.support.database import state_of
from tests.support.new_jobs import admit, admitted_among, new_job, set_limit, submit
from tests.support.waiting import until
from tests.support.world import world_of

PATIENCE_S = 30


@pytest.fixture
def url(tmp_path):
    with state_of("postgresql", tmp_path) as opened:
        yield opened


@pytest.fixture
def world(url, simulator, tmp_path):
    """Every test runs beside a job that its own budget refuses. That tenant has reserved one credit."""
    with world_of(simulator, tmp_path) as made:
        set_limit(made, "tenant:spent/month", 1)
        assert [submit(made, "spent").state for _ in range(2)] == [JobState.RESERVED, JobState.DEFERRED]
        yield made


@pytest.fixture
def start(world):
    """Runs a function in a thread with a connection of its own, and returns its future."""

    def run(function):
        try:
            return function()
        finally:
            close_connection()

    with ThreadPoolExecutor(12) as pool:
        yield partial(pool.submit, run)


def race(start, world, jobs, *others):
    """Admit the jobs and call the other functions, all at once."""
    functions = [*(partial(admit, world, job) for job in jobs), *others]
    barrier = threading.Barrier(len(functions))

    def together(function):
        records.get_job(jobs[0].job_id)  # This connects.
        barrier.wait(PATIENCE_S)
        function()

    for future in [start(partial(together, function)) for function in functions]:
        future.result(PATIENCE_S)


@contextmanager
def paused_in_admission(start, world, job):
    """Keep a new job at the point where it has the lock and has decided to reserve."""
    has_arrived, may_continue = threading.Event(), threading.Event()
    admit_job = admission_step.admit_job

    def pause(context, snapshot, *arguments, **options):
        if snapshot.job == job:
            has_arrived.set()
            assert may_continue.wait(PATIENCE_S)
        return admit_job(context, snapshot, *arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(admission_step, "admit_job", pause)
        future = start(partial(admit, world, job))
        try:
            assert has_arrived.wait(PATIENCE_S)
            yield
        finally:
            may_continue.set()
        future.result(PATIENCE_S)


def wait_until_blocked(url, count):
    query = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()"
    with psycopg.connect(url, autocommit=True) as connection:
        until(lambda: connection.execute(query).fetchone() == (count,))


def states_of(jobs):
    return [records.get_job(job.job_id).state for job in jobs]


def used_credits(world):
    return get_balance(GLOBAL_DAY, world.now(), world.services.settings.budget_timezone).used // 1000


def test_a_new_job_does_not_wait_for_another(world, start):
    slow, fast = new_job(world), new_job(world)
    with paused_in_admission(start, world, slow):
        start(partial(admit, world, fast)).result(PATIENCE_S)
    assert admitted_among([slow, fast]) == [fast, slow]


def test_new_jobs_reserve_exactly_what_the_budget_has(world, start):
    set_limit(world, "global/day", 6)
    jobs = [new_job(world, f"tenant-{number % 2}") for number in range(8)]
    race(start, world, jobs)
    assert sorted(states_of(jobs)) == [JobState.DEFERRED] * 3 + [JobState.RESERVED] * 5
    assert used_credits(world) == 6


def test_a_duplicate_waits_for_the_job_that_is_being_admitted(world, start, url):
    first, duplicate = new_job(world, text="Same"), new_job(world, text="Same")
    with paused_in_admission(start, world, first):
        future = start(partial(admit, world, duplicate))
        wait_until_blocked(url, 1)
    assert future.result(PATIENCE_S).leader_job_id == first.job_id


def test_duplicates_that_race_are_paid_once(world, start):
    jobs = [new_job(world, text=f"Letter {number % 2}") for number in range(6)]
    race(start, world, jobs, partial(admit_waiting, world.services))
    assert len(admitted_among(jobs)) == 2
    assert {world.run_until(job).state for job in jobs} == {JobState.COMPLETED}
    assert sum(records.get_job(job.job_id).cost for job in jobs) == 2000
    assert world.stats()["jobs_created"] == Attempt.select().where(Attempt.submitted_at.is_null(False)).count()


def test_no_job_reserves_beyond_a_limit_that_is_lowered_meanwhile(world, start):
    set_limit(world, "tenant:acme/day", 100)
    jobs = [new_job(world) for _ in range(6)]
    race(start, world, jobs, partial(set_limit, world, "tenant:acme/day", 2))
    for entry in LedgerEntry.select().where(LedgerEntry.budget == "tenant:acme/day"):
        assert entry.reserved_after + entry.spent_after <= entry.limit_then
    # Those that reserved before the change wait again instead of being sent.
    for job in jobs:
        world.run_until(job, JobState.COMPLETED, JobState.DEFERRED)
    assert sorted(states_of(jobs)) == [JobState.COMPLETED] * 2 + [JobState.DEFERRED] * 4


@pytest.mark.parametrize("way", ["reset", "raised"])
def test_room_that_appears_in_a_race_goes_to_the_waiting_jobs_in_order(world, start, way):
    def make_room():
        if way == "reset":
            world.ahead += timedelta(days=1)
        else:
            set_limit(world, "tenant:acme/day", 6)
        admit_waiting(world.services)

    set_limit(world, "tenant:acme/day", 3)
    submit(world, pages=3)
    waiting = [submit(world) for _ in range(2)]
    later = [new_job(world) for _ in range(3)]
    others = [new_job(world, "globex") for _ in range(3)]
    race(start, world, [*later, *others], make_room)
    admit_waiting(world.services)
    admitted = admitted_among([*waiting, *later])
    assert (admitted[:2], len(admitted)) == (waiting, 3)
    assert set(states_of(others)) == {JobState.RESERVED}


def test_new_jobs_wait_behind_an_admission_pass_so_they_cannot_starve_it(world, start, url):
    set_limit(world, "tenant:acme/day", 1)
    submit(world)
    waiting = submit(world)
    holder, *stream = (new_job(world, "globex") for _ in range(4))
    with paused_in_admission(start, world, holder):
        set_limit(world, "tenant:acme/day", 2)
        futures = [start(partial(admit_waiting, world.services))]
        wait_until_blocked(url, 1)
        futures += [start(partial(admit, world, job)) for job in stream]
        wait_until_blocked(url, len(futures))
    for future in futures:
        future.result(PATIENCE_S)
    admitted = admitted_among([holder, waiting, *stream])
    assert (admitted[:2], len(admitted)) == ([holder, waiting], 5)
