"""The provider tells once: what its event says counts, whatever becomes of the message and whoever is at work then."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from actors.recovery.in_doubt import recover_after_restart, search_in_doubt
from actors.results.ingest_003 import ingest_003
from actors.scheduler.loop import sweep
from domain.job.events import Hinted
from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.policy import Route
from domain.wire.messages import Event003Message, EventMessage, Message
from gateway.publishing.publisher import EmbeddedPublisher
from models.jobs import attempts, records
from models.lifecycle import Environment, apply
from models.ratelimit.limiter import Granted, Scheduled
from models.tables import Job
from tests.support.gateway_harness import worker_threads
from tests.support.orphan_jobs import letters, made_and_never_listed
from tests.support.provider.proxy import PARSE, Exchange, Hands, answering, nothing, once
from tests.support.worker import working
from tests.support.world import World

PAST_DOUBT = timedelta(minutes=20)


def check_paid_once(world: World, job: Job) -> None:
    """It has the result of its first attempt, which was never given up."""
    world.ahead += PAST_DOUBT
    assert (world.run_until(job).provenance, world.stats()["jobs_created"]) == (Provenance.REAL, 1)
    assert len(attempts.for_job(job.job_id)) == 1


def keep(event: EventMessage) -> None:
    """What is left of an event that was put off."""
    apply(event.job_id, Hinted(event.provider_job_id), Environment(datetime.now(UTC)))


def with_webhooks(world: World) -> None:
    """The provider is given a minute to tell before it is asked."""
    settings = world.services.settings.model_copy(update={"public_url": "https://parsegate.example"})
    world.services = replace(world.services, settings=settings)


def check_taken_in_soon(world: World, job: Job) -> None:
    """Its result is asked for a second later, not at the next poll."""
    assert records.get_job(job.job_id).state == JobState.PARSING
    world.ahead += timedelta(seconds=2)
    sweep(world.services)
    world.drain()
    assert records.get_job(job.job_id).state == JobState.COMPLETED


def test_the_limiter_keeps_what_an_event_names_that_it_puts_off(world: World, hands: Hands) -> None:
    job, event = made_and_never_listed(world, hands)
    with working(world) as worker:
        searching = worker.services.limiter.acquire(Route.READ, job.job_id, job.job_id)
        assert isinstance(searching, Granted)
        worker.handle("ingest_result", job.job_id, provider_job_id=str(event.provider_job_id))
        worker.services.limiter.finish(searching.permit_id)
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    check_paid_once(world, job)


def test_so_does_a_limiter_that_fails(world: World, hands: Hands, monkeypatch: pytest.MonkeyPatch) -> None:
    job, event = made_and_never_listed(world, hands)
    with working(world) as worker:
        monkeypatch.setattr(worker.services.limiter, "acquire", lambda *said: 1 / 0)
        worker.handle("ingest_result", job.job_id, provider_job_id=str(event.provider_job_id))
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    check_paid_once(world, job)


def test_embedded_it_is_committed_before_the_answer(world: World, hands: Hands) -> None:
    job, event = made_and_never_listed(world, hands)
    message = Message("ingest_result", event.model_dump(mode="json", exclude_none=True), str(uuid4()), 1)
    with worker_threads() as pool:
        asyncio.run(EmbeddedPublisher(lambda lost: None, pool, world.now).send(message))
    recover_after_restart(world.services)
    check_paid_once(world, job)


@pytest.mark.parametrize("is_true", [True, False], ids=["alone", "wrong, after the provider's own"])
def test_a_003_event_may_name_it_too(world: World, hands: Hands, is_true: bool) -> None:
    job, event = made_and_never_listed(world, hands)
    if not is_true:
        keep(event)
    named = event.provider_job_id if is_true else "pjb-other"
    said = {"job_id": job.job_id, "status": "failed", "parse_job_id": named}
    ingest_003(world.services, Event003Message.model_validate(said))
    check_paid_once(world, job)


def test_an_attempt_is_not_given_up_whose_job_is_named_during_the_last_listing(world: World, hands: Hands) -> None:
    """Its money would be free for others, although it is spent."""
    job, event = made_and_never_listed(world, hands)
    world.ahead += PAST_DOUBT
    hands.ask = once("GET", PARSE, lambda: keep(event))
    search_in_doubt(world.services, job.job_id)
    assert [attempt.state for attempt in attempts.for_job(job.job_id)] == [AttemptState.IN_DOUBT]
    check_paid_once(world, job)


def test_nor_one_whose_job_could_not_be_asked_for_because_of_the_pace(world: World, hands: Hands) -> None:
    job, event = made_and_never_listed(world, hands)
    keep(event)
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds) + PAST_DOUBT
    hands.ask = answering("GET", f"{PARSE}/{event.provider_job_id}", 429)
    search_in_doubt(world.services, job.job_id)
    hands.ask = nothing
    check_paid_once(world, job)


def test_a_job_that_was_named_is_found_while_the_list_can_not_be_had(world: World, hands: Hands) -> None:
    def no_list(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", PARSE):
            each.status, each.said = 400, {"detail": "no"}

    job, event = made_and_never_listed(world, hands)
    keep(event)
    hands.ask, hands.tell = no_list, nothing
    check_paid_once(world, job)


def test_what_an_attempt_cost_that_was_given_up_is_booked_before_the_next_ones_money_is_free(
    world: World, hands: Hands
) -> None:
    job, event = made_and_never_listed(world, hands)
    world.ahead += PAST_DOUBT
    search_in_doubt(world.services, job.job_id)
    keep(event)
    world.drain()
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.cost) == (JobState.COMPLETED, world.stats()["credits_billed"] * 1000)
    assert ended.cost > 0


def test_an_older_answer_does_not_undo_an_event_that_was_put_off_for_it(world: World, hands: Hands) -> None:
    with_webhooks(world)
    (job,) = letters(world, 1)
    world.settle_simulator()
    with working(world) as worker:

        def ends_meanwhile(each: Exchange) -> None:
            each.said = {"job": {**each.said["job"], "status": "RUNNING"}}
            assert isinstance(worker.services.limiter.acquire(Route.READ, job.job_id, job.job_id), Scheduled)

        hands.tell = ends_meanwhile
        worker.handle("ingest_result", job.job_id)
        hands.tell = nothing
    check_taken_in_soon(world, job)


def test_nor_does_the_paid_calls_answer_undo_one_that_came_before_it(world: World, hands: Hands) -> None:
    with_webhooks(world)

    def ends_meanwhile(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            keep(EventMessage(job_id=Job.get().job_id, provider_job_id=each.said["id"]))

    hands.tell = ends_meanwhile
    (job,) = letters(world, 1)
    world.settle_simulator()
    check_taken_in_soon(world, job)


def test_what_a_search_finds_completed_waits_for_no_event(world: World) -> None:
    with_webhooks(world)
    world.faults(create_500_after=1)
    (job,) = letters(world, 1)
    world.settle_simulator()
    search_in_doubt(world.services, job.job_id)
    check_taken_in_soon(world, job)
