"""While one worker waits for the provider, another worker processes the same job or a user cancels it."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

import httpx
import pytest

from actors.recovery.in_doubt import MAX_CREATE_CALL_S, recover_after_restart, search_in_doubt
from actors.scheduler.loop import sweep
from actors.steps.send import start_parse, upload_file
from domain.errors import RequestConflict
from domain.job.states import AttemptState, JobState
from domain.wire.events import EventType
from domain.wire.messages import EventMessage
from models.admin.runtime_settings import Cached, read_flags
from models.jobs import attempts, records
from models.jobs.cancel import cancel_job
from models.jobs.snapshot import get_snapshot
from models.tables import Attempt, Delivery, Drift, History, Job
from tests.support.database import make_submission
from tests.support.provider.proxy import FILES, PARSE, Exchange, ProxyHooks, nothing, once
from tests.support.world import World


def reserved(world: World) -> Job:
    """A document that waits for nothing but its paid call."""
    job = world.submit_sample()
    world.handle_until("start_parse")
    return records.get_job(job.job_id)


def advance(world: World, minutes: int = 10) -> None:
    """Run workers and the scheduler for `minutes` of simulated time."""
    for _ in range(minutes):
        world.drain()
        world.ahead += timedelta(minutes=1)
        sweep(world.services)
    world.drain()


def states(job: Job) -> list[str]:
    return [attempt.state for attempt in attempts.for_job(job.job_id)]


# During the paid call


def given_up(world: World, job: Job) -> Callable[[], None]:
    """Others look for an attempt, prove that it was never made, and open the next one."""

    def give_up() -> None:
        world.ahead += timedelta(seconds=MAX_CREATE_CALL_S)
        search_in_doubt(world.services, job.job_id)
        world.ahead += timedelta(seconds=MAX_CREATE_CALL_S + world.services.settings.doubt_seconds)
        search_in_doubt(world.services, job.job_id)
        assert states(job) == [AttemptState.NEVER_MADE, AttemptState.OPEN]

    return give_up


@pytest.mark.parametrize("has_ended", [False, True])
def test_provider_job_from_abandoned_call_is_cancelled_and_its_cost_recorded(
    world: World, hooks: ProxyHooks, has_ended: bool
) -> None:
    world.faults(job_stuck=0 if has_ended else 1)
    job = reserved(world)
    hooks.on_request, stops = once("POST", PARSE, given_up(world, job)), list[str]()

    def record_cancels(each: Exchange) -> None:
        if has_ended and (each.method, each.path) == ("POST", PARSE):
            each.response_json["status"] = "COMPLETED"
        if each.path.endswith("/cancel"):
            stops.append(each.path)

    hooks.on_response = record_cancels
    start_parse(world.services, get_snapshot(job.job_id))
    world.faults(job_stuck=0)
    hooks.on_response = nothing
    assert [drift.kind for drift in Drift.select()] == ["surplus"]
    assert len(stops) == world.stats()["jobs"]["CANCELLED"] == (0 if has_ended else 1)
    world.settle_simulator()
    advance(world)
    world.run_until(job)
    assert states(job) == [AttemptState.NEVER_MADE, AttemptState.COMPLETED, AttemptState.CANCELLED]
    assert records.get_job(job.job_id).state == JobState.COMPLETED
    assert records.get_job(job.job_id).cost == round(1000 * world.stats()["credits_billed"])


def test_job_found_before_create_call_fails_is_not_in_doubt(world: World, hooks: ProxyHooks) -> None:
    job = reserved(world)

    def found(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            world.ahead += timedelta(seconds=MAX_CREATE_CALL_S)
            search_in_doubt(world.services, job.job_id)
            assert records.get_job(job.job_id).state == JobState.PARSING
            each.status, each.response_json = 500, {"detail": "too late"}

    hooks.on_response = found
    start_parse(world.services, get_snapshot(job.job_id))
    assert records.get_job(job.job_id).state == JobState.PARSING
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_rejection_of_in_doubt_attempt_defers_to_listing(world: World, hooks: ProxyHooks) -> None:
    """A search may be about to find the job, and only one worker may decide the attempt's outcome."""
    job = reserved(world)

    def refuse(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            world.ahead += timedelta(seconds=MAX_CREATE_CALL_S)
            search_in_doubt(world.services, job.job_id)
            each.status, each.response_json = 422, {"detail": "no such version"}

    hooks.on_request = refuse
    start_parse(world.services, get_snapshot(job.job_id))
    assert (records.get_job(job.job_id).state, states(job)) == (JobState.IN_DOUBT, [AttemptState.IN_DOUBT])
    hooks.on_request = nothing
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_search_ignores_create_call_in_progress(world: World, hooks: ProxyHooks) -> None:
    job = reserved(world)
    hooks.on_request = once("POST", PARSE, lambda: search_in_doubt(world.services, job.job_id))
    start_parse(world.services, get_snapshot(job.job_id))
    search_in_doubt(world.services, job.job_id)
    assert History.select().where(History.after == JobState.IN_DOUBT).count() == 0
    assert world.run_until(job).state == JobState.COMPLETED


def test_restart_immediately_searches_for_interrupted_create_calls(world: World, hooks: ProxyHooks) -> None:
    """The previous process died during the call, after the provider created the job."""
    job = reserved(world)

    def restart() -> None:
        recover_after_restart(world.services)
        sweep(world.services)
        world.drain()
        assert records.get_job(job.job_id).state == JobState.PARSING

    hooks.on_response = once("POST", PARSE, restart)
    start_parse(world.services, get_snapshot(job.job_id))
    assert History.select().where(History.after == JobState.IN_DOUBT).count() == 2, "the job and its attempt, once each"
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_a_document_that_is_cancelled_while_its_source_refuses_it_stays_cancelled(world: World) -> None:
    def refuse(request: httpx.Request) -> httpx.Response:
        world.cancel(Job.get())
        return httpx.Response(404)

    world.services = replace(world.services, http=httpx.Client(transport=httpx.MockTransport(refuse)))
    job = records.get_job(world.submit(make_submission(source="https://example.org/a.pdf")).job_id)
    assert (job.state, job.reason) == (JobState.CANCELLED, "cancelled")
    assert Delivery.select().where(Delivery.job == job.job_id).count() == 1


@pytest.mark.parametrize("status", [422, 402], ids=["for good", "for want of credits"])
def test_a_document_that_is_cancelled_while_its_upload_is_refused_stays_cancelled(
    world: World, hooks: ProxyHooks, status: int
) -> None:
    job = world.submit_sample()

    def refuse(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", FILES):
            world.cancel(job)
            each.status, each.response_json = status, {"detail": "no"}

    hooks.on_request = refuse
    world.drain()
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.reason, states(job)) == (JobState.CANCELLED, "cancelled", [AttemptState.NEVER_MADE])
    assert Delivery.select().where(Delivery.job == job.job_id).count() == 1, "one event tells of its end"


@pytest.mark.both_databases
@pytest.mark.parametrize(("path", "state", "created"), [(FILES, JobState.CANCELLED, 0), (PARSE, JobState.COMPLETED, 1)])
def test_cancelling_only_if_unsent_succeeds_during_the_upload_and_fails_during_the_create_call(
    world: World, hooks: ProxyHooks, path: str, state: JobState, created: int
) -> None:
    job = world.submit_sample()

    def cancel() -> None:
        with suppress(RequestConflict):
            cancel_job(job.job_id, initiator="me", now=world.now(), instance="test", exchange=True, only_if_unsent=True)

    hooks.on_request = once("POST", path, cancel)
    assert (world.run_until(job).state, world.stats()["jobs_created"]) == (state, created)


def test_exhausted_account_seen_by_two_workers_is_reported_once(world: World, hooks: ProxyHooks) -> None:
    """Each process briefly caches the account's status."""
    (world.folder / "letter.txt").write_text("another document")
    first, second = world.submit_sample(), world.submit_file(world.folder / "letter.txt")
    while [message.actor_name for message in world.queue] != ["upload_file"] * 2:
        world.handle(world.queue.popleft())
    world.queue.clear()
    other = replace(world.services, flags=Cached(read_flags))

    def refuse(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", FILES):
            run_other_worker(each)
            each.status, each.response_json = 402, {"detail": "no credits"}

    run_other_worker, hooks.on_request = (
        once("POST", FILES, lambda: upload_file(other, get_snapshot(second.job_id))),
        refuse,
    )
    upload_file(world.services, get_snapshot(first.job_id))
    assert {records.get_job(job.job_id).waits_for for job in (first, second)} == {"account"}
    assert Delivery.select().where(Delivery.event_type == EventType.EXHAUSTED).count() == 1


# During the status request


def handle_event_twice(world: World, hooks: ProxyHooks, job: Job, event: EventMessage) -> None:
    """Handle an event, and handle it again in full while the first handler is calling the provider."""
    hooks.on_request = once("GET", PARSE, lambda: world.handle_event(event))
    world.handle_event(event)
    hooks.on_request = nothing


@pytest.mark.parametrize("is_in_doubt", [False, True])
def test_result_fetched_by_two_workers_is_ingested_once(world: World, hooks: ProxyHooks, is_in_doubt: bool) -> None:
    world.faults(create_answer_lost=1 if is_in_doubt else 0)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT if is_in_doubt else JobState.PARSING)
    world.settle_simulator()
    assert world.services.provider is not None
    (made,) = world.services.provider.client.iterate_jobs()
    handle_event_twice(world, hooks, job, EventMessage(job_id=job.job_id, provider_job_id=made.id))
    assert records.get_job(job.job_id).state == JobState.COMPLETED
    assert History.select().where(History.after == JobState.COMPLETED, History.attempt_id.is_null()).count() == 1
    assert (states(job), Drift.select().count()) == ([AttemptState.COMPLETED], 0)


def test_failure_seen_by_two_workers_is_reported_once(world: World, hooks: ProxyHooks) -> None:
    world.faults(job_fails=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    handle_event_twice(world, hooks, job, EventMessage(job_id=job.job_id))
    assert (records.get_job(job.job_id).state, states(job)) == (JobState.FAILED, [AttemptState.FAILED])
    assert Delivery.select().where(Delivery.job == job.job_id).count() == 1


def test_retryable_failure_seen_by_two_workers_is_resent_once(world: World, hooks: ProxyHooks) -> None:
    world.faults(job_timeout=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    world.faults(job_timeout=0)
    handle_event_twice(world, hooks, job, EventMessage(job_id=job.job_id))
    assert states(job) == [AttemptState.FAILED, AttemptState.OPEN]
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


def test_missing_job_seen_by_two_workers_fails_once(world: World, hooks: ProxyHooks) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    assert world.services.provider is not None
    world.services.provider.client.delete_job(str(Attempt.get().provider_job_id))
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds)
    handle_event_twice(world, hooks, job, EventMessage(job_id=job.job_id))
    assert (records.get_job(job.job_id).reason, states(job)) == ("gone_at_provider", [AttemptState.CANCELLED])
    assert Delivery.select().where(Delivery.job == job.job_id).count() == 1
