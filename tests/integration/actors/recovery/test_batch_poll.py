"""Known provider jobs are listed by their ids, and polled one by one whenever the list does not answer for them."""

from datetime import timedelta
from urllib.parse import parse_qs

import pytest

from actors.middleware.rate_limit import RateLimit
from actors.scheduler.loop import sweep
from domain.job.states import JobState
from models.leases import LEASE
from models.ratelimit.breakers import list_breakers
from models.tables import Attempt
from tests.support.orphan_jobs import create_orphan, request_scan, states, submit_documents
from tests.support.provider.proxy import PARSE, answering
from tests.support.worker import working


def poll(world, hooks, change=lambda exchange: None):
    """Run the next polls. Return the queries of the listings, and the ids that were polled alone."""
    calls = []

    def record(exchange):
        calls.append(exchange)
        change(exchange)

    hooks.on_response = record
    world.ahead += timedelta(seconds=4)
    sweep(world.services)
    world.drain()
    listings = [parse_qs(call.query) for call in calls if call.path == PARSE]
    return listings, {call.path.removeprefix(f"{PARSE}/") for call in calls if call.path != PARSE}


def provider_ids():
    return {attempt.provider_job_id for attempt in Attempt.select()}


def list_answering(status):
    def hook(exchange):
        if (exchange.method, exchange.path) == ("GET", PARSE):
            exchange.status, exchange.response_json = status, {"detail": "no"}

    return hook


@pytest.fixture
def jobs(world):
    world.faults(job_stuck=1)
    return submit_documents(world, 3)


def test_jobs_of_other_programs_cost_no_reads(world, hooks, jobs):
    for _ in range(world.simulator.simulator.settings.page_size):
        create_orphan(world, jobs[0], parsegate_instance="another")
    for _ in range(2):
        [listing], alone = poll(world, hooks)
        assert list(listing) == ["job_ids"]
        assert (set(listing["job_ids"]), alone) == (provider_ids(), set())


def test_ids_are_listed_in_batches(world, hooks, jobs, monkeypatch):
    monkeypatch.setattr("llamaparse.adapter.MAX_IDS_PER_LISTING", 2)
    listings, alone = poll(world, hooks)
    assert ([len(listing["job_ids"]) for listing in listings], alone) == ([2, 1], set())


def test_omitted_job_is_polled_by_id(world, hooks, jobs):
    listed = provider_ids()
    world.faults(list_lag=1)
    submit_documents(world, 1)
    listings, alone = poll(world, hooks)
    assert (len(listings), alone) == (1, provider_ids() - listed)


def test_list_that_ignores_the_filter_is_not_read_to_its_end(world, hooks, jobs):
    def list_other_jobs(exchange):
        if exchange.path == PARSE:
            exchange.response_json["next_page_token"] = "more"
            for row in exchange.response_json["items"]:
                row["id"] += "-other"

    listings, alone = poll(world, hooks, list_other_jobs)
    assert (len(listings), alone) == (1, provider_ids())


def test_requested_scan_for_orphans_lists_by_time_although_polls_are_due(world, hooks, jobs):
    create_orphan(world, jobs[0])
    request_scan(world.services)
    listings, _ = poll(world, hooks)
    assert ["created_at_on_or_after"] in [list(listing) for listing in listings]
    assert world.stats()["jobs"]["CANCELLED"] == 1


@pytest.mark.parametrize("status", [403, 404, 422, 500, 503])
def test_failed_list_is_left_alone_for_a_minute(world, hooks, jobs, status):
    listings, alone = poll(world, hooks, list_answering(status))
    assert (len(listings), alone) == (1, provider_ids())
    assert poll(world, hooks) == ([], provider_ids())
    world.ahead += LEASE
    listings, alone = poll(world, hooks)
    assert (len(listings), alone) == (1, set())


@pytest.mark.parametrize("status", [400, 402, 405, 414, 422, 501])
def test_results_arrive_although_the_provider_rejects_the_filter(world, hooks, status):
    jobs = submit_documents(world, 3)
    world.settle_simulator()
    listings, _ = poll(world, hooks, list_answering(status))
    assert len(listings) == 1
    assert states(jobs) == {JobState.COMPLETED}


def test_rate_limited_list_is_not_followed_by_a_call_for_each_job(world, hooks, jobs):
    listings, alone = poll(world, hooks, list_answering(429))
    assert (len(listings), alone) == (1, set())


@pytest.mark.parametrize(("outage_s", "in_doubt"), [(30, 0), (90, 0), (30, 6)])
def test_results_arrive_after_an_outage_although_the_list_stays_down(world, hooks, outage_s, in_doubt):
    def sleep(seconds):
        world.ahead += timedelta(seconds=seconds)

    def run_for(seconds):
        end = world.now() + timedelta(seconds=seconds)
        while world.now() < end:
            sleep(5)
            sweep(worker.services)
            worker.drain()

    def is_breaker_open():
        return any(status.breaker.is_open for status in list_breakers(world.now()))

    jobs = submit_documents(world, 8)
    world.faults(create_500_after=1)
    submit_documents(world, in_doubt)
    world.settle_simulator()
    with working(world) as worker:
        [middleware] = [found for found in worker.broker.middleware if isinstance(found, RateLimit)]
        middleware._sleep = sleep
        hooks.on_request = answering("GET", PARSE, 503)
        run_for(outage_s)
        assert is_breaker_open()
        hooks.on_request = list_answering(503)
        run_for(40)
    assert states(jobs) == {JobState.COMPLETED}
    assert world.stats()["jobs_created"] == len(jobs) + in_doubt
