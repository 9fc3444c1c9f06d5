"""How often unfinished jobs are polled, by their number, the rate limits and whether webhooks come."""

from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from actors.scheduler.loop import sweep
from domain.job.polling import MANY_JOBS, max_poll_delay_s
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from models.jobs import records
from models.jobs.schedule import count_parsing, next_due
from models.tables import Attempt
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import submit_documents
from tests.support.provider.proxy import PARSE, answering, nothing
from tests.support.world import world_of

DEFAULT_POLLS_PER_S = 80 * 2 / 3


@pytest.fixture
def stuck_world(simulator, tmp_path):
    @contextmanager
    def build(kind="sqlite", **environment):
        with state_of(kind, tmp_path), world_of(simulator, tmp_path, **environment) as world:
            world.faults(job_stuck=1)
            yield world

    return build


def poll(world):
    """Advance to the next due poll and handle it. Return the actors that the scheduler called."""
    world.ahead += next_due() - world.now()
    world.services.max_poll_delay_s.invalidate()
    sweep(world.services)
    actors = [message.actor_name for message in world.queue]
    world.drain()
    return actors


def delays_s(world, job, polls):
    """The time from each poll to the next, rounded to what slow steps and alignment cannot change."""
    found = []
    for _ in range(polls):
        polled_at = records.get_job(job.job_id).due_at
        poll(world)
        delay_s = (records.get_job(job.job_id).due_at - polled_at).total_seconds()
        found.append(min((2, 4, 8, 16, 32, 64, 120, 240, 300), key=lambda step: abs(step - delay_s)))
    return found


@pytest.mark.parametrize(
    ("environment", "expected"),
    [
        ({}, [2, 2, 2, 2, 2]),
        ({"PARSEGATE_POLL_AFTER_SECONDS": "600"}, [2, 2, 2, 2, 2]),
        ({"PARSEGATE_READ_LIMIT": "80/1,15/60"}, [4, 8, 8, 8, 8]),
        ({"PARSEGATE_HOURLY_LIMIT": "100000/3600"}, [2, 2, 2, 2, 2]),
        ({"PARSEGATE_HOURLY_LIMIT": "100/3600"}, [4, 8, 16, 32, 64]),
        ({"PARSEGATE_PUBLIC_URL": "https://parsegate.example"}, [120, 240, 300, 300, 300]),
    ],
    ids=["default", "webhook setting", "low read limit", "high total limit", "low total limit", "webhooks"],
)
def test_delays_between_the_polls_of_one_job(stuck_world, environment, expected):
    with stuck_world(**environment) as world:
        (job,) = submit_documents(world, 1)
        assert delays_s(world, job, 5) == expected


@pytest.mark.parametrize(
    ("jobs", "delay_s"),
    [(0, 2), (1, 2), (2, 3), (5, 3), (6, 2), (100, 2), (101, 4), (200, 8), (500, 64), (MANY_JOBS, 512)],
)
def test_more_jobs_are_polled_less_often(jobs, delay_s):
    assert max_poll_delay_s(jobs, DEFAULT_POLLS_PER_S) == delay_s


@pytest.mark.parametrize("kind", KINDS)
def test_jobs_share_the_rate_for_polls(stuck_world, kind):
    with stuck_world(kind, PARSEGATE_HOURLY_LIMIT="20/60") as world:
        submit_documents(world, 3)
        assert (count_parsing(2), count_parsing(MANY_JOBS)) == (2, 3)
        assert world.services.read_max_poll_delay_s() == 64


def test_polls_slow_down_once_429s_have_confirmed_a_limit(stuck_world):
    with stuck_world() as world:
        submit_documents(world, 3)
        limiter, delays = world.services.limiter, []
        for outcome in (CallOutcome.BUSY, CallOutcome.OK, CallOutcome.BUSY):
            limiter.finish(limiter.acquire(EndpointGroup.READ, uuid4()).permit_id, outcome, retry_after_s=0)
            delays.append(world.services.read_max_poll_delay_s())
        assert delays[:2] == [3, 3]
        assert delays[2] > 3


def test_jobs_sent_at_different_times_share_a_listing(stuck_world):
    with stuck_world() as world:
        for _ in range(5):
            submit_documents(world, 1)
            world.ahead += timedelta(seconds=0.7)
        for _ in range(10):
            poll(world)
        before = world.stats()["requests"]
        assert poll(world) == ["reconcile"]
        assert world.stats()["requests"] == before + 1


@pytest.mark.parametrize(("files", "job_s"), [(1, 30), (2, 30), (3, 12), (3, 24), (4, 12), (5, 6)])
def test_small_folder_fits_into_one_minute_of_the_free_plan(stuck_world, files, job_s):
    with stuck_world() as world:
        # Only the test moves the clock, or slow steps would change which polls are due together.
        started_at = world.now()
        clock = [started_at]
        object.__setattr__(world.services, "clock", lambda: clock[0])
        for _ in range(files):
            submit_documents(world, 1)
            clock[0] += timedelta(seconds=0.1)
        while clock[0] < started_at + timedelta(seconds=job_s):
            clock[0] = max(clock[0], next_due())
            world.services.max_poll_delay_s.invalidate()
            sweep(world.services)
            world.drain()
        fetches = files
        assert world.stats()["requests"] + fetches <= 20


def test_polls_under_the_free_plans_limit_slow_down_to_their_share(stuck_world):
    with stuck_world(PARSEGATE_HOURLY_LIMIT="20/60") as world:
        (job,) = submit_documents(world, 1)
        delays = delays_s(world, job, 11)
        assert delays == sorted(delays)
        assert (delays[0], delays[-2:]) == (4, [16, 16])


@pytest.mark.parametrize("start_s", [0, 1.5, 2.5, 6.5, 12])
@pytest.mark.parametrize(("files", "job_s", "max_wait_s"), [(5, 9, 4), (3, 30, 8)])
def test_a_few_jobs_share_their_polls_under_the_free_plans_limit(stuck_world, start_s, files, job_s, max_wait_s):
    with stuck_world(PARSEGATE_HOURLY_LIMIT="20/60") as world:
        clock = [datetime.fromtimestamp(world.now().timestamp() // 16 * 16 + start_s, UTC)]
        object.__setattr__(world.services, "clock", lambda: clock[0])
        for _ in range(files):
            submit_documents(world, 1)
            clock[0] += timedelta(seconds=0.2)
        finished_at = clock[0] + timedelta(seconds=job_s)
        while clock[0] < finished_at:
            clock[0] = max(clock[0], next_due())
            sweep(world.services)
            world.drain()
        fetches = files
        assert world.stats()["requests"] + fetches <= 20
        assert clock[0] - finished_at <= timedelta(seconds=max_wait_s)


def test_failed_polls_back_off_from_the_start_until_one_succeeds(world, hooks):
    world.faults(job_stuck=1)
    (job,) = submit_documents(world, 1)
    delays_s(world, job, 8)
    hooks.on_request = answering("GET", PARSE, 503)
    first, *_, last = delays_s(world, job, 5)
    assert first <= 4 < last
    hooks.on_request = nothing
    poll(world)
    assert delays_s(world, job, 2) == [2, 2]


def test_last_poll_is_at_the_deadline_and_not_aligned(stuck_world):
    with stuck_world(PARSEGATE_STUCK_AFTER_SECONDS="9") as world:
        (job,) = submit_documents(world, 1)
        deadline = Attempt.get().submitted_at + timedelta(seconds=9)
        times = []
        while (due_at := records.get_job(job.job_id).due_at) < deadline:
            assert due_at not in times
            times.append(due_at)
            poll(world)
        assert due_at == deadline
