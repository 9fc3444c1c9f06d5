"""Without webhooks, a held request reports a new job's end at once, and the scheduler's polls take over if it fails."""

from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import httpx
import pytest

from actors.long_poll_threads import PAUSE_S, LongPollThreads
from actors.scheduler.loop import sweep
from actors.startup import close_context
from domain.job import long_polling
from domain.job.long_polling import ANSWER_MARGIN_S, MAX_HOLD_S, MAX_JOB_AGE, MAX_LONG_POLLS
from domain.job.polling import MIN_DELAY_S
from domain.job.states import JobState
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from models.jobs import records
from models.ratelimit.limiter import Scheduled
from models.service_tables import Permit, RateLimitState
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import states, submit_documents
from tests.support.provider.proxy import provider_proxy
from tests.support.waiting import until
from tests.support.world import world_of

FREE_PLAN = {"PARSEGATE_HOURLY_LIMIT": "20/60"}


@pytest.fixture
def start(simulator, tmp_path):
    """Build a world with long polls. Its provider finishes no job until `finish_jobs`."""
    with ExitStack() as stack:

        def build(kind="sqlite", on_request=None, **environment):
            if on_request is not None:
                environment["LLAMA_CLOUD_BASE_URL"] = stack.enter_context(
                    provider_proxy(simulator.base_url, on_request)
                )
            stack.enter_context(state_of(kind, tmp_path))
            world = stack.enter_context(world_of(simulator, tmp_path, **environment))
            threads = LongPollThreads(MAX_LONG_POLLS, lambda: world.now().timestamp())
            world.services = replace(world.services, long_polls=threads)
            httpx.put(f"{simulator.base_url}/_sim/pause").raise_for_status()
            return world

        yield build


def finish_jobs(world):
    httpx.delete(f"{world.simulator.base_url}/_sim/pause").raise_for_status()


def wait_for_requests(world, count):
    until(lambda: world.stats()["long_polls"] >= count)


def wait_for_threads(world):
    assert world.services.long_polls.join(30)


def next_poll_in_s(world, job):
    return (records.get_job(job.job_id).due_at - world.now()).total_seconds()


def answering_long_polls(status, body):
    def hook(exchange):
        if exchange.path.endswith("/completion"):
            exchange.status = status
            exchange.response_json = body

    return hook


@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
def test_five_results_need_no_poll_and_fit_into_the_free_plan(start, kind):
    world = start(kind)
    jobs = submit_documents(world, 5)
    wait_for_requests(world, 5)
    world.ahead += timedelta(seconds=5)
    assert sweep(world.services) == 0

    finish_jobs(world)
    wait_for_threads(world)
    world.drain()

    assert states(jobs) == {JobState.COMPLETED}
    assert world.stats()["requests"] == 20
    assert Permit.select().where(Permit.group == EndpointGroup.READ).count() == 5


def test_a_sixth_job_is_polled(start):
    world = start()
    jobs = submit_documents(world, MAX_LONG_POLLS + 1)
    wait_for_requests(world, MAX_LONG_POLLS)
    assert [next_poll_in_s(world, job) <= MIN_DELAY_S for job in jobs].count(True) == 1


def test_no_request_is_held_beside_webhooks(start):
    world = start(PARSEGATE_PUBLIC_URL="http://127.0.0.1:1")
    submit_documents(world, 1)
    wait_for_threads(world)
    assert world.stats()["long_polls"] == 0


def test_a_lost_answer_is_replaced_by_a_poll(start):
    world = start()
    [job] = submit_documents(world, 1)
    wait_for_requests(world, 1)
    finish_jobs(world)
    wait_for_threads(world)
    world.queue.clear()

    world.ahead += timedelta(seconds=MAX_HOLD_S + ANSWER_MARGIN_S)
    sweep(world.services)
    world.drain()

    assert states([job]) == {JobState.COMPLETED}


def test_requests_are_renewed_only_during_the_first_minute(start, monkeypatch):
    monkeypatch.setattr(long_polling, "MAX_HOLD_S", 0.05)
    world = start()
    [job] = submit_documents(world, 1)
    wait_for_requests(world, 3)

    world.ahead += MAX_JOB_AGE
    wait_for_threads(world)

    assert not world.services.long_polls.is_paused
    assert next_poll_in_s(world, job) <= MIN_DELAY_S


def test_a_cancelled_job_gets_no_further_request(start, monkeypatch):
    monkeypatch.setattr(long_polling, "MAX_HOLD_S", 0.05)
    world = start()
    [job] = submit_documents(world, 1)
    wait_for_requests(world, 1)

    world.cancel(job)
    wait_for_threads(world)

    assert (records.get_job(job.job_id).due_at, list(world.queue)) == (None, [])


@pytest.mark.parametrize("fault", ["long_poll_missing", "long_poll_skipped"])
def test_a_provider_that_does_not_hold_is_polled_and_asked_again_only_later(start, fault):
    world = start()
    world.faults(**{fault: 1})
    jobs = submit_documents(world, 3)
    wait_for_threads(world)
    jobs += submit_documents(world, 1)
    wait_for_threads(world)

    assert world.stats()["long_polls"] == 1
    assert all(next_poll_in_s(world, job) <= MIN_DELAY_S for job in jobs)
    world.ahead += timedelta(seconds=PAUSE_S)
    submit_documents(world, 1)
    wait_for_requests(world, 2)


@pytest.mark.parametrize(
    ("status", "body"),
    [(500, {"detail": "no"}), (403, {"detail": "no"}), (404, None), (200, {"job": {"id": "pjb-other"}})],
)
def test_another_error_fails_neither_the_job_nor_the_reads(start, status, body):
    world = start(on_request=answering_long_polls(status, body))
    [job] = submit_documents(world, 1)
    wait_for_threads(world)

    assert world.services.long_polls.is_paused
    assert next_poll_in_s(world, job) <= MIN_DELAY_S
    assert not any(endpoint.breaker.is_open for endpoint in world.services.endpoints())
    finish_jobs(world)
    assert world.run_until(job).state == JobState.COMPLETED


def test_an_early_answer_without_news_is_not_asked_for_again(start):
    def shorten_hold(exchange):
        if exchange.path.endswith("/completion"):
            exchange.status = 200
            exchange.response_json = httpx.get(
                world.simulator.base_url + exchange.path.removesuffix("/completion"), headers=exchange.headers
            ).json()

    world = start(on_request=shorten_hold)
    submit_documents(world, 1)
    wait_for_threads(world)

    assert world.services.long_polls.is_paused
    assert Permit.select().count() == 1


def test_a_429_pauses_the_reads(start):
    world = start(on_request=answering_long_polls(429, {"detail": "slow down"}))
    submit_documents(world, 1)
    wait_for_threads(world)

    assert Permit.get().outcome == CallOutcome.BUSY
    assert RateLimitState.get(name=EndpointGroup.READ).paused_until is not None


def test_a_held_request_takes_room_in_the_window_but_is_no_slow_call(start):
    world = start(PARSEGATE_READ_LIMIT="4/60")
    submit_documents(world, 3)
    wait_for_requests(world, 3)
    world.ahead += timedelta(seconds=MAX_HOLD_S)
    limiter = world.services.limiter

    limiter.finish(limiter.acquire(EndpointGroup.READ, uuid4()).permit_id)

    assert isinstance(limiter.acquire(EndpointGroup.READ, uuid4()), Scheduled)
    assert RateLimitState.get(name=EndpointGroup.READ).broken_at is None


@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("jobs", "calls", "granted"), [(5, 10, 5), (5, 13, 2), (6, 0, 0), (1, 19, 0)])
def test_under_the_free_plans_limit_the_calls_for_results_are_left_free(start, kind, jobs, calls, granted):
    world = start(kind, **FREE_PLAN)
    world.services.long_polls.close()
    submit_documents(world, jobs)
    limiter = world.services.limiter
    for _ in range(calls):
        limiter.finish(limiter.acquire(EndpointGroup.UPLOAD, uuid4()).permit_id)

    permits = [limiter.try_acquire_long_poll() for _ in range(6)]

    assert len(permits) - permits.count(None) == granted
    assert not Permit.select().where(Permit.done_at.is_null()).exists()


def test_a_shutdown_interrupts_the_requests_and_hands_their_jobs_back(start):
    world = start()
    jobs = submit_documents(world, 2)
    wait_for_requests(world, 2)

    close_context(world.services)

    assert world.services.long_polls.join(MAX_HOLD_S / 2)
    assert all(next_poll_in_s(world, job) <= MIN_DELAY_S for job in jobs)
