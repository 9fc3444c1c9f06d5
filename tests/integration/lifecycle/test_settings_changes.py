"""A document on its way to the provider and back, while settings change under it and answers are less than whole."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from actors.scheduler.loop import sweep
from actors.steps.retry_limit import MAX_CALLS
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
from tests.support.provider.proxy import FILES, PARSE, Exchange, Hands, nothing
from tests.support.world import KEY, World


def until(world: World, actor: str, job: Job) -> Job:
    """As far as the message to `actor`, which gets lost."""
    world.handle_until(actor)
    return records.get_job(job.job_id)


# There


@pytest.mark.parametrize(("actor", "step"), [("upload_file", upload_file), ("start_parse", start_parse)])
def test_without_a_key_nothing_is_sent_and_the_job_says_what_is_missing(world: World, actor: str, step: Any) -> None:
    job, right = until(world, actor, world.order_sample()), world.services
    before = world.stats()["requests"]
    world.services = replace(right, provider=None)
    step(world.services, job.job_id)
    waiting = records.get_job(job.job_id)
    assert (waiting.state, waiting.tries) == (JobState.RESERVED, 0)
    assert "LLAMA_CLOUD_API_KEY" in str(waiting.message)
    assert world.stats()["requests"] == before
    world.services = right
    assert world.run_until(job).state == JobState.COMPLETED


def test_what_was_uploaded_at_another_address_is_uploaded_again_and_paid_where_it_is_now(world: World) -> None:
    job, right = until(world, "start_parse", world.order_sample()), world.services
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, KEY))) as other:
        world.services = replace(right, provider=other)
        start_parse(world.services, get_snapshot(job.job_id))
        assert [message.actor_name for message in world.queue] == ["upload_file"]
        assert world.run_until(job).state == JobState.COMPLETED
    world.services = right
    assert (Attempt.get().base_url, world.stats()["uploads"], world.stats()["jobs_created"]) == (
        *(world.simulator.base_url, 2, 1),
    )


def test_a_provider_that_says_how_long_to_wait_is_not_asked_before(world: World, hands: Hands) -> None:
    def later(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", FILES):
            each.status, each.said, each.told = 429, {"detail": "Too many requests"}, {"Retry-After": "77"}

    hands.ask = later
    job = world.order_sample()
    world.drain()
    due_at = records.get_job(job.job_id).due_at
    assert due_at is not None
    assert 70 < (due_at - world.now()).total_seconds() <= 77
    hands.ask = nothing
    assert world.run_until(job).state == JobState.COMPLETED


def test_what_is_never_taken_gets_a_copy_if_another_order_of_the_same_was_taken(world: World, hands: Hands) -> None:
    """The second one went while the first had not come on for hours."""
    first, second = world.order_sample(), world.order_sample()
    while not Attempt.select().exists():
        world.handle(world.queue.popleft())
    disliked = str(Attempt.get().attempt_id).encode()

    def dislike(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", FILES) and disliked in each.sent:
            each.status, each.said = 403, None

    hands.ask = dislike
    world.drain()
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds)
    assert world.run_until(second).provenance == Provenance.REAL
    assert records.get_job(first.job_id).state == JobState.RESERVED
    Job.update(tries=MAX_CALLS).where(Job.job_id == first.job_id).execute()
    ended = world.run_until(first)
    assert (ended.state, ended.provenance, ended.reason) == (JobState.COMPLETED, Provenance.CACHED, None)
    assert world.stats()["jobs_created"] == 1


# And back


def test_an_event_that_names_another_job_than_ours_is_kept_and_the_result_is_our_own(world: World) -> None:
    job = world.run_until(world.order_sample(), JobState.PARSING)
    world.settle_simulator()
    world.handle_event(EventMessage(job_id=job.job_id, provider_job_id="pjb-other"))
    assert rejected_webhooks.count_rejections() == {"other_provider_job": 1}
    assert records.get_job(job.job_id).state == JobState.COMPLETED
    assert Attempt.get().provider_job_id != "pjb-other"


def lose_text(each: Exchange) -> None:
    """A part of each result is missing."""
    if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
        each.said.pop("text", None)


def test_a_result_of_which_a_part_is_missing_is_asked_for_until_it_is_whole(world: World, hands: Hands) -> None:
    job = world.run_until(world.order_sample(), JobState.PARSING)
    hands.tell = lose_text
    for _ in range(3):
        world.settle_simulator()
        world.ahead += timedelta(minutes=10)
        sweep(world.services)
        world.drain()
    waiting = records.get_job(job.job_id)
    assert (waiting.state, "missing" in str(waiting.message)) == (JobState.PARSING, True)
    hands.tell = nothing
    assert world.run_until(job).state == JobState.COMPLETED


def test_a_result_that_never_is_whole_ends_the_job_and_is_settled_at_what_was_billed(
    world: World, hands: Hands
) -> None:
    job = world.run_until(world.order_sample(), JobState.PARSING)
    world.settle_simulator()
    hands.tell = lose_text
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds)
    ended = world.run_until(job)
    assert (ended.state, ended.reason) == (JobState.FAILED, "no_result")
    assert (Attempt.get().state, Attempt.get().billed, Attempt.get().assumed) == (AttemptState.COMPLETED, 3000, False)


def test_a_bill_that_turns_out_to_be_above_its_hold_is_corrected_and_on_record(world: World, hands: Hands) -> None:
    """The provider said nothing at first, and the estimate was taken for it."""
    world.faults(usage_zero=1)
    job = world.run_until(world.order_sample())
    assert (job.cost, [drift.kind for drift in Drift.select()]) == (3000, ["unexplained_zero"])

    def tell(each: Exchange) -> None:
        if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
            each.said["job"]["usage"] = {"credits": 5}

    hands.tell = tell
    world.ahead += RECHECK_DELAYS[0]
    sweep(world.services)
    world.drain()
    assert records.get_job(job.job_id).cost == 5000
    found = [(drift.kind, drift.explained_at is None) for drift in Drift.select().order_by(Drift.drift_id)]
    assert found == [("unexplained_zero", False), ("over_reservation", True)]
