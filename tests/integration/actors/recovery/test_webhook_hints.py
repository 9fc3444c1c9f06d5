"""The provider sends a webhook once, so its job id must be kept even if the message is postponed or lost."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from actors.recovery.in_doubt import recover_after_restart, search_in_doubt
from actors.recovery.orphans import handle_orphan
from actors.scheduler.loop import sweep
from actors.steps.ingest_003 import ingest_003
from domain.job.events import Hinted
from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.policy import EndpointGroup
from domain.wire.messages import Event003Message, EventMessage, Message
from gateway.publishing.embedded_publisher import EmbeddedPublisher
from models.jobs import attempts, records
from models.lifecycle import Environment, apply
from models.ratelimit.limiter import Granted, Scheduled
from models.tables import Job, LedgerEntry
from tests.support.gateway_harness import worker_threads
from tests.support.orphan_jobs import create_unlisted_job, submit_documents
from tests.support.provider.proxy import PARSE, Exchange, ProxyHooks, answering, nothing, once
from tests.support.worker import working
from tests.support.world import World

PAST_DOUBT = timedelta(minutes=20)


def check_paid_once(world: World, job: Job) -> None:
    """It has the result of its first attempt, which was never given up."""
    world.ahead += PAST_DOUBT
    assert (world.run_until(job).provenance, world.stats()["jobs_created"]) == (Provenance.REAL, 1)
    assert len(attempts.for_job(job.job_id)) == 1


def store_hint(event: EventMessage) -> None:
    """Record the hint that a postponed webhook leaves behind."""
    apply(event.job_id, Hinted(provider_job_id=event.provider_job_id), Environment(datetime.now(UTC)))


def with_webhooks(world: World) -> None:
    """Enable webhooks, which delays the first poll by a minute."""
    settings = world.services.settings.model_copy(update={"public_url": "https://parsegate.example"})
    world.services = replace(world.services, settings=settings)


def check_ingested_soon(world: World, job: Job) -> None:
    """Its result is asked for a second later, not at the next poll."""
    assert records.get_job(job.job_id).state == JobState.PARSING
    world.ahead += timedelta(seconds=2)
    sweep(world.services)
    world.drain()
    assert records.get_job(job.job_id).state == JobState.COMPLETED


def test_a_stale_worker_does_not_take_a_job_that_is_being_created_for_a_surplus(world, hooks) -> None:
    """It read the job before another worker sent it, and checks a hint while that create call is unanswered."""

    def confirm_hint(exchange: Exchange) -> None:
        if (exchange.method, exchange.path) == ("POST", PARSE):
            handle_orphan(world.services, world.services.provider.get(exchange.response_json["id"]))

    hooks.on_response = confirm_hint
    job = world.submit_sample()
    world.drain()
    check_paid_once(world, job)


def test_hint_is_kept_when_the_limiter_postpones_the_webhook(world: World, hooks: ProxyHooks) -> None:
    job, event = create_unlisted_job(world, hooks)
    with working(world) as worker:
        searching = worker.services.limiter.acquire(EndpointGroup.READ, job.job_id, job.job_id)
        assert isinstance(searching, Granted)
        worker.handle("ingest_result", job.job_id, provider_job_id=str(event.provider_job_id))
        worker.services.limiter.finish(searching.permit_id)
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    check_paid_once(world, job)


def test_hint_is_kept_when_the_limiter_fails(world: World, hooks: ProxyHooks, monkeypatch: pytest.MonkeyPatch) -> None:
    job, event = create_unlisted_job(world, hooks)
    with working(world) as worker:
        monkeypatch.setattr(worker.services.limiter, "acquire", lambda *args: 1 / 0)
        worker.handle("ingest_result", job.job_id, provider_job_id=str(event.provider_job_id))
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    check_paid_once(world, job)


def test_embedded_publisher_commits_the_hint_before_responding(world: World, hooks: ProxyHooks) -> None:
    job, event = create_unlisted_job(world, hooks)
    message = Message("ingest_result", event.model_dump(mode="json", exclude_none=True), str(uuid4()), 1)
    with worker_threads() as pool:
        asyncio.run(EmbeddedPublisher(lambda lost: None, pool, world.now).send(message))
    recover_after_restart(world.services)
    check_paid_once(world, job)


@pytest.mark.parametrize("is_true", [True, False], ids=["alone", "wrong, after the provider's own"])
def test_003_event_can_supply_the_hint(world: World, hooks: ProxyHooks, is_true: bool) -> None:
    job, event = create_unlisted_job(world, hooks)
    if not is_true:
        store_hint(event)
    named = event.provider_job_id if is_true else "pjb-other"
    payload = {"job_id": job.job_id, "status": "failed", "parse_job_id": named}
    ingest_003(world.services, Event003Message.model_validate(payload))
    check_paid_once(world, job)


def test_attempt_is_not_abandoned_if_a_hint_arrives_during_the_last_listing(world: World, hooks: ProxyHooks) -> None:
    """Abandoning it would release budget that is already spent."""
    job, event = create_unlisted_job(world, hooks)
    world.ahead += PAST_DOUBT
    hooks.on_request = once("GET", PARSE, lambda: store_hint(event))
    search_in_doubt(world.services, job.job_id)
    assert [attempt.state for attempt in attempts.for_job(job.job_id)] == [AttemptState.IN_DOUBT]
    check_paid_once(world, job)


def test_attempt_is_not_abandoned_if_its_hint_lookup_is_rate_limited(world: World, hooks: ProxyHooks) -> None:
    job, event = create_unlisted_job(world, hooks)
    store_hint(event)
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds) + PAST_DOUBT
    hooks.on_request = answering("GET", f"{PARSE}/{event.provider_job_id}", 429)
    search_in_doubt(world.services, job.job_id)
    hooks.on_request = nothing
    check_paid_once(world, job)


def test_hinted_job_is_found_while_the_list_is_unavailable(world: World, hooks: ProxyHooks) -> None:
    def no_list(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", PARSE):
            each.status, each.response_json = 400, {"detail": "no"}

    job, event = create_unlisted_job(world, hooks)
    store_hint(event)
    hooks.on_request, hooks.on_response = no_list, nothing
    check_paid_once(world, job)


def test_abandoned_attempts_cost_is_booked_before_the_next_reservation_is_released(
    world: World, hooks: ProxyHooks
) -> None:
    job, event = create_unlisted_job(world, hooks)
    world.ahead += PAST_DOUBT
    search_in_doubt(world.services, job.job_id)
    store_hint(event)
    world.drain()
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.cost) == (JobState.COMPLETED, world.stats()["credits_billed"] * 1000)
    assert ended.cost > 0
    kinds = [entry.kind for entry in LedgerEntry.select().order_by(LedgerEntry.entry_id)]
    assert kinds[-2:] == ["settle", "release"]


def test_stale_poll_response_does_not_undo_a_postponed_webhook(world: World, hooks: ProxyHooks) -> None:
    with_webhooks(world)
    (job,) = submit_documents(world, 1)
    world.settle_simulator()
    with working(world) as worker:

        def ends_meanwhile(each: Exchange) -> None:
            each.response_json = {"job": {**each.response_json["job"], "status": "RUNNING"}}
            assert isinstance(worker.services.limiter.acquire(EndpointGroup.READ, job.job_id, job.job_id), Scheduled)

        hooks.on_response = ends_meanwhile
        worker.handle("ingest_result", job.job_id)
        hooks.on_response = nothing
    check_ingested_soon(world, job)


def test_create_response_does_not_undo_an_earlier_webhook(world: World, hooks: ProxyHooks) -> None:
    with_webhooks(world)

    def ends_meanwhile(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            store_hint(EventMessage(job_id=Job.get().job_id, provider_job_id=each.response_json["id"]))

    hooks.on_response = ends_meanwhile
    (job,) = submit_documents(world, 1)
    world.settle_simulator()
    check_ingested_soon(world, job)


def test_completed_job_found_by_search_does_not_wait_for_a_webhook(world: World) -> None:
    with_webhooks(world)
    world.faults(create_500_after=1)
    (job,) = submit_documents(world, 1)
    world.settle_simulator()
    search_in_doubt(world.services, job.job_id)
    check_ingested_soon(world, job)
