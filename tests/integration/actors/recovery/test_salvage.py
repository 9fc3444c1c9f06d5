"""A result that was already paid for is fetched before paying for the document again."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest

from actors.recovery.in_doubt import search_in_doubt
from actors.recovery.salvage import MAX_FAILED_FETCHES
from actors.scheduler.loop import sweep
from actors.steps.send import start_parse
from domain.job.states import AttemptState, JobState, Provenance
from domain.wire.messages import EventMessage
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.jobs import attempts, records
from models.jobs.redo import create_retry
from models.jobs.snapshot import get_snapshot
from models.tables import Attempt, Job
from tests.support.orphan_jobs import create_orphan, create_unlisted_job, run_scan, submit_documents
from tests.support.provider.proxy import PARSE, Exchange, ProxyHooks, answering, nothing, once
from tests.support.world import KEY, World


def until_paid_call(world: World, job: Job) -> Job:
    """Advance the job to just before its billable call."""
    world.handle_until("start_parse")
    return records.get_job(job.job_id)


def cancelled_too_late(world: World) -> tuple[Job, str]:
    """Return a retried job and the id of the earlier provider job whose result was never ingested."""
    job = world.run_until(world.submit_sample(options={"disable_cache": True}), JobState.PARSING)
    world.settle_simulator()
    world.cancel(job)
    for _ in range(2):
        world.ahead += timedelta(minutes=1)
        sweep(world.services)
        world.drain()
    (paid,) = attempts.for_job(job.job_id)
    assert (paid.state, paid.billed) == (AttemptState.COMPLETED, 3000)
    again = create_retry(records.get_job(job.job_id), initiator="me", token=None, now=world.now(), due_at=world.now())
    sweep(world.services)
    return until_paid_call(world, again), str(paid.provider_job_id)


@pytest.mark.parametrize("is_gone", [False, True])
def test_at_most_one_of_two_workers_pays(world: World, hooks: ProxyHooks, is_gone: bool) -> None:
    """Both look for an earlier result, and one finishes before the other gets its response."""
    job, paid = cancelled_too_late(world)
    if is_gone:
        assert world.services.provider is not None
        world.services.provider.client.delete_job(paid)
    hooks.on_request = once("GET", PARSE, lambda: start_parse(world.services, get_snapshot(job.job_id)))
    start_parse(world.services, get_snapshot(job.job_id))
    ended = world.run_until(job)
    assert (ended.state, ended.provenance) == (JobState.COMPLETED, Provenance.REAL if is_gone else Provenance.CACHED)
    assert len(attempts.for_job(job.job_id)) == 1
    assert world.stats()["jobs_created"] == (2 if is_gone else 1)


def test_unavailable_result_is_retried_and_then_paid_for_again(world: World, hooks: ProxyHooks) -> None:
    job, paid = cancelled_too_late(world)
    hooks.on_request = answering("GET", f"{PARSE}/{paid}", 500)
    for _ in range(MAX_FAILED_FETCHES - 1):
        start_parse(world.services, get_snapshot(job.job_id))
    waiting = records.get_job(job.job_id)
    assert (waiting.state, "500" in waiting.message) == (JobState.RESERVED, True)
    assert world.stats()["jobs_created"] == 1
    start_parse(world.services, get_snapshot(job.job_id))
    ended = world.run_until(job)
    assert (ended.state, ended.provenance, world.stats()["jobs_created"]) == (JobState.COMPLETED, Provenance.REAL, 2)


@pytest.mark.parametrize(("path", "times"), [(PARSE, 1), ("/", 2 * MAX_FAILED_FETCHES)], ids=["once", "an outage"])
def test_waiting_and_outages_do_not_use_up_fetch_retries(
    world: World, hooks: ProxyHooks, path: str, times: int
) -> None:
    job, _ = cancelled_too_late(world)
    world.ahead += timedelta(hours=1)
    hooks.on_request = answering("GET", path, 503)
    for _ in range(times):
        start_parse(world.services, get_snapshot(job.job_id))
    hooks.on_request = nothing
    world.ahead += timedelta(minutes=10)
    assert (world.run_until(job).provenance, world.stats()["jobs_created"]) == (Provenance.CACHED, 1)


def test_job_named_by_a_webhook_stays_in_doubt_while_it_cannot_be_fetched(world: World, hooks: ProxyHooks) -> None:
    job, event = create_unlisted_job(world, hooks)
    hooks.on_request = answering("GET", f"{PARSE}/{event.provider_job_id}", 503)
    world.handle_event(event)
    world.ahead += timedelta(minutes=20)
    search_in_doubt(world.services, job.job_id)
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    hooks.on_request = nothing
    assert (world.run_until(job).provenance, world.stats()["jobs_created"]) == (Provenance.REAL, 1)
    assert len(attempts.for_job(job.job_id)) == 1


def test_unfetchable_job_named_by_a_webhook_is_eventually_settled(world: World, hooks: ProxyHooks) -> None:
    job, event = create_unlisted_job(world, hooks)
    hooks.on_request = answering("GET", f"{PARSE}/{event.provider_job_id}", 500)
    world.handle_event(event)
    world.cancel(job)
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds, minutes=20)
    search_in_doubt(world.services, job.job_id)
    assert attempts.is_settled(job.job_id)


@pytest.mark.parametrize("whose", ["its own", "a retry's", "a twin's"])
def test_webhook_for_an_abandoned_attempt_prevents_a_second_payment(
    world: World, hooks: ProxyHooks, whose: str
) -> None:
    job, event = create_unlisted_job(world, hooks)
    world.ahead += timedelta(minutes=20)
    search_in_doubt(world.services, job.job_id)
    assert records.get_job(job.job_id).state == JobState.RESERVED
    world.handle_event(event)
    if whose == "a retry's":
        job = create_retry(world.cancel(job), initiator="me", token=None, now=world.now(), due_at=world.now())
    elif whose == "a twin's":
        world.cancel(job)
        job = world.submit_file(world.folder / "0.txt")
    assert (world.run_until(job).state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 1)


def test_webhook_for_an_apparently_rejected_call_prevents_a_resend(world: World, hooks: ProxyHooks) -> None:
    made = list[str]()

    def refuse(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            made.append(each.response_json["id"])
            each.status, each.response_json = 429, {"detail": "too fast"}

    hooks.on_response = refuse
    (job,) = submit_documents(world, 1)
    hooks.on_response = nothing
    assert job.state == JobState.RESERVED
    world.handle_event(EventMessage(job_id=job.job_id, event_type="parse.success", provider_job_id=made[0]))
    assert (world.run_until(job).provenance, world.stats()["jobs_created"]) == (Provenance.REAL, 1)


def test_webhook_naming_another_documents_job_does_not_leak_its_result(world: World) -> None:
    (neighbour,) = submit_documents(world, 1)
    named = attempts.for_job(neighbour.job_id)[0].provider_job_id
    world.faults(create_500_before=1)
    (job,) = submit_documents(world, 1)
    world.faults(create_500_before=0)
    world.handle_event(EventMessage(job_id=job.job_id, event_type="parse.success", provider_job_id=named))
    assert world.run_until(job).parsed_sha256 != world.run_until(neighbour).parsed_sha256
    assert set(world.stats()["by_parsegate_job"].values()) == {1}


def test_result_paid_for_at_another_provider_url_is_not_fetched(world: World) -> None:
    job, _ = cancelled_too_late(world)
    right = world.services
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, KEY))) as other:
        world.services = replace(right, provider=other)
        ended = world.run_until(job)
    world.services = right
    assert (ended.state, ended.provenance, world.stats()["jobs_created"]) == (JobState.COMPLETED, Provenance.REAL, 2)


def test_nothing_is_paid_while_an_orphan_for_the_document_is_running(world: World, hooks: ProxyHooks) -> None:
    """The orphan was found before the document was known, and the provider refused to cancel it."""
    first, document_id = world.submit_sample(), uuid4()
    world.drain()
    world.faults(job_stuck=1)
    lost = {"parsegate_document": str(document_id), "parsegate_job": str(uuid4()), "parsegate_attempt": str(uuid4())}
    orphan = create_orphan(world, first, **lost)
    hooks.on_request = answering("POST", f"{PARSE}/{orphan.id}/cancel", 400)
    run_scan(world)
    world.faults(job_stuck=0)
    world.services = replace(world.services, settings=world.services.settings.model_copy(update={"reuse_seconds": 0}))
    job = world.submit_sample(document_id=document_id)
    world.drain()
    waiting = records.get_job(job.job_id)
    assert (waiting.state, "cancelled" in waiting.message) == (JobState.RESERVED, True)
    assert world.stats()["jobs_created"] == 2
    hooks.on_request = nothing
    assert world.services.provider is not None
    world.services.provider.client.cancel_job(orphan.id)
    assert (world.run_until(job).state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 3)
    assert Attempt.select().where(Attempt.provider_job_id == orphan.id).count() == 0
