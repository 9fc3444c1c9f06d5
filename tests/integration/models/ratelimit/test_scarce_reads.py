"""Every job still gets the provider reads it needs under a low read limit or a long poll interval."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from actors.middleware.rate_limit import RateLimit
from actors.scheduler.loop import sweep
from actors.transitions import apply
from domain.job.events import Hinted
from domain.job.states import AttemptState
from domain.wire.messages import EventMessage
from llamaparse.simulator import RunningSimulator
from models.jobs import attempts, records
from tests.support.database import state_of
from tests.support.orphan_jobs import submit_documents
from tests.support.provider.proxy import PARSE, Exchange, ProxyHooks, answering, nothing
from tests.support.worker import working
from tests.support.world import World, world_of


def test_read_after_a_listing_waits_for_its_permit(simulator: RunningSimulator, tmp_path: Path) -> None:
    """Otherwise every retry would repeat the listing and exhaust the rate limit again."""
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_READ_LIMIT="1/10") as world:

        def sleep(seconds: float) -> None:
            world.ahead += timedelta(seconds=seconds)

        world.faults(create_500_before=1)
        (job,) = submit_documents(world, 1)
        apply(world.services, job.job_id, Hinted(provider_job_id="pjb-nobodys"))
        world.ahead += timedelta(minutes=20)
        with working(world) as worker:
            [middleware] = [found for found in worker.broker.middleware if isinstance(found, RateLimit)]
            middleware._sleep = sleep
            worker.handle("search_in_doubt", job.job_id)
        assert attempts.for_job(job.job_id)[0].state == AttemptState.NEVER_MADE


def test_result_is_fetched_before_the_cost_of_an_earlier_attempt(world: World, hooks: ProxyHooks) -> None:
    """Only a message's first call is guaranteed a permit."""
    world.faults(job_timeout=1, usage_never=1)
    (job,) = submit_documents(world, 1)
    world.settle_simulator()
    world.faults(job_timeout=0, usage_never=0)
    hooks.on_response = _without_cost
    world.handle_event(EventMessage(job_id=job.job_id))
    world.drain()
    world.settle_simulator()
    first, second = attempts.for_job(job.job_id)
    asked = list[str]()
    hooks.on_request = lambda each: asked.append(each.path)
    world.handle_event(EventMessage(job_id=job.job_id))
    assert asked == [f"{PARSE}/{second.provider_job_id}", f"{PARSE}/{first.provider_job_id}"]


def _without_cost(each: Exchange) -> None:
    if each.method == "GET":
        each.response_json["job"]["usage"] = {"credits": None}


def test_cost_is_not_assumed_while_rate_limited(world: World, hooks: ProxyHooks) -> None:
    hooks.on_response = _without_cost
    job = world.run_until(world.submit_sample())
    hooks.on_request, hooks.on_response = answering("GET", PARSE, 429), nothing
    world.ahead += timedelta(seconds=world.services.settings.usage_wait_seconds)
    sweep(world.services)
    world.drain()
    assert not attempts.is_settled(job.job_id)
    hooks.on_request = nothing
    world.ahead += timedelta(minutes=10)
    sweep(world.services)
    world.drain()
    assert [(attempt.billed, attempt.assumed) for attempt in attempts.for_job(job.job_id)] == [(3000, False)]


@pytest.mark.parametrize("poll_s", [5000, 8000], ids=["the second", "the first"])
def test_stuck_job_is_resubmitted_despite_a_long_poll_interval(world: World, poll_s: int) -> None:
    overrides = {"public_url": "https://parsegate.example", "poll_after_seconds": poll_s, "stuck_after_seconds": 7200}
    world.services = replace(world.services, settings=world.services.settings.model_copy(update=overrides))
    world.faults(job_stuck=1)
    (job,) = submit_documents(world, 1)
    world.faults(job_stuck=0)
    while (due_at := records.get_job(job.job_id).due_at) is not None:
        world.ahead += due_at - world.now()
        sweep(world.services)
        world.drain()
        if len(attempts.for_job(job.job_id)) > 1:
            break
    assert [attempt.state for attempt in attempts.for_job(job.job_id)] == ["cancelled", "sent"]
