"""Jobs in flight while settings change or the provider returns incomplete responses."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from actors.recovery.retry_limit import MAX_CALLS
from actors.scheduler.loop import sweep
from actors.steps.send import start_parse, upload_file
from domain.job.states import AttemptState, JobState, Provenance
from domain.wire.messages import EventMessage
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.admin import rejected_webhooks
from models.jobs import records
from models.jobs.snapshot import get_snapshot
from models.money.drifts import RECHECK_DELAYS
from models.tables import Attempt, Drift, Job
from tests.support.provider.proxy import FILES, PARSE, Exchange, ProxyHooks, nothing
from tests.support.world import KEY, World


def until(world: World, actor: str, job: Job) -> Job:
    """Run up to the message for `actor`, then drop that message."""
    world.handle_until(actor)
    return records.get_job(job.job_id)


# Sending


@pytest.mark.slow
@pytest.mark.parametrize(("actor", "step"), [("upload_file", upload_file), ("start_parse", start_parse)])
def test_without_a_key_nothing_is_sent_and_the_job_says_what_is_missing(world: World, actor: str, step: Any) -> None:
    job, original = until(world, actor, world.submit_sample()), world.services
    before = world.stats()["requests"]
    world.services = replace(original, provider=None)
    step(world.services, get_snapshot(job.job_id))
    waiting = records.get_job(job.job_id)
    assert (waiting.state, waiting.tries) == (JobState.RESERVED, 0)
    assert "LLAMA_CLOUD_API_KEY" in str(waiting.message)
    assert world.stats()["requests"] == before
    world.services = original
    assert world.run_until(job).state == JobState.COMPLETED


def test_file_is_uploaded_again_after_base_url_changes(world: World) -> None:
    job, original = until(world, "start_parse", world.submit_sample()), world.services
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, KEY))) as other:
        world.services = replace(original, provider=other)
        start_parse(world.services, get_snapshot(job.job_id))
        assert [message.actor_name for message in world.queue] == ["upload_file"]
        assert world.run_until(job).state == JobState.COMPLETED
    world.services = original
    assert (Attempt.get().base_url, world.stats()["uploads"], world.stats()["jobs_created"]) == (
        *(world.simulator.base_url, 2, 1),
    )


def test_provider_retry_after_is_respected(world: World, hooks: ProxyHooks) -> None:
    def later(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", FILES):
            each.status, each.response_json, each.response_headers = (
                429,
                {"detail": "Too many requests"},
                {"Retry-After": "77"},
            )

    hooks.on_request = later
    job = world.submit_sample()
    world.drain()
    due_at = records.get_job(job.job_id).due_at
    assert due_at is not None
    assert 70 < (due_at - world.now()).total_seconds() <= 77
    hooks.on_request = nothing
    assert world.run_until(job).state == JobState.COMPLETED


def test_job_out_of_upload_retries_reuses_result_of_duplicate(world: World, hooks: ProxyHooks) -> None:
    """The duplicate was sent after the first job had been stuck for hours."""
    first, second = world.submit_sample(), world.submit_sample()
    while not Attempt.select().exists():
        world.handle(world.queue.popleft())
    rejected_id = str(Attempt.get().attempt_id).encode()

    def reject_upload(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", FILES) and rejected_id in each.sent:
            each.status, each.response_json = 403, None

    hooks.on_request = reject_upload
    world.drain()
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds)
    assert world.run_until(second).provenance == Provenance.REAL
    assert records.get_job(first.job_id).state == JobState.RESERVED
    Job.update(tries=MAX_CALLS).where(Job.job_id == first.job_id).execute()
    ended = world.run_until(first)
    assert (ended.state, ended.provenance, ended.reason) == (JobState.COMPLETED, Provenance.CACHED, None)
    assert world.stats()["jobs_created"] == 1


# Receiving results


def test_event_for_another_provider_job_is_logged_and_own_result_is_used(world: World) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    world.handle_event(EventMessage(job_id=job.job_id, provider_job_id="pjb-other"))
    assert rejected_webhooks.count_rejections() == {"other_provider_job": 1}
    assert records.get_job(job.job_id).state == JobState.COMPLETED
    assert Attempt.get().provider_job_id != "pjb-other"


def lose_text(each: Exchange) -> None:
    """A part of each result is missing."""
    if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
        each.response_json.pop("text", None)


def test_incomplete_result_is_refetched_until_complete(world: World, hooks: ProxyHooks) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    hooks.on_response = lose_text
    for _ in range(3):
        world.settle_simulator()
        world.ahead += timedelta(minutes=10)
        sweep(world.services)
        world.drain()
    waiting = records.get_job(job.job_id)
    assert (waiting.state, "missing" in str(waiting.message)) == (JobState.PARSING, True)
    hooks.on_response = nothing
    assert world.run_until(job).state == JobState.COMPLETED


def test_permanently_incomplete_result_fails_job_and_settles_billed_amount(world: World, hooks: ProxyHooks) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    hooks.on_response = lose_text
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds)
    ended = world.run_until(job)
    assert (ended.state, ended.reason) == (JobState.FAILED, "no_result")
    assert (Attempt.get().state, Attempt.get().billed, Attempt.get().assumed) == (AttemptState.COMPLETED, 3000, False)


def test_late_bill_above_reservation_corrects_cost_and_records_drift(world: World, hooks: ProxyHooks) -> None:
    """The provider first reported no usage, so the estimate was assumed."""
    world.faults(usage_zero=1)
    job = world.run_until(world.submit_sample())
    assert (job.cost, [drift.kind for drift in Drift.select()]) == (3000, ["unexplained_zero"])

    def report_usage(each: Exchange) -> None:
        if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
            each.response_json["job"]["usage"] = {"credits": 5}

    hooks.on_response = report_usage
    world.ahead += RECHECK_DELAYS[0]
    sweep(world.services)
    world.drain()
    assert records.get_job(job.job_id).cost == 5000
    found = [(drift.kind, drift.explained_at is None) for drift in Drift.select().order_by(Drift.drift_id)]
    assert found == [("unexplained_zero", False), ("over_reservation", True)]
