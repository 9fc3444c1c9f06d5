"""Reconciliation when the provider's job list and the database disagree."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest

from actors.recovery.in_doubt import search_in_doubt
from actors.recovery.reconcile import reconcile
from actors.scheduler.loop import BATCH_POLL_THRESHOLD, sweep
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import SimulatorSettings, serve
from models.admin.audit_log import ChangeKind, list_changes
from models.jobs import records
from models.jobs.schedule import wake_all
from models.recovery.checkpoint import SCAN_INTERVAL, read_restored
from models.tables import Attempt, Drift
from tests.support.orphan_jobs import create_orphan, request_scan, restore, run_scan, search, states, submit_documents
from tests.support.provider.proxy import FILES, PARSE, Exchange, ProxyHooks, answering, nothing, once
from tests.support.world import KEY, World


def run_due_polls(world: World, seconds: float = 30) -> list[str]:
    """Run a scheduler sweep. Return the actors enqueued by it and by its first message."""
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    enqueued = [message.actor_name for message in world.queue]
    world.handle(world.queue.popleft())
    enqueued += [message.actor_name for message in world.queue]
    world.drain()
    return enqueued


@contextmanager
def using(world: World, base_url: str | None, key: str = KEY) -> Iterator[None]:
    """Temporarily use another provider client, or none."""
    right = world.services
    if base_url is None:
        world.services = replace(right, provider=None)
        yield
    else:
        with closing(LlamaParseProvider(LlamaParseClient(base_url, key))) as other:
            world.services = replace(right, provider=other)
            yield
    world.services = right


# Jobs tagged with this instance's metadata


def test_hourly_scan_can_resolve_an_in_doubt_job_before_its_own_search(world: World) -> None:
    world.faults(create_answer_lost=1)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    world.ahead += SCAN_INTERVAL
    sweep(world.services)
    request_scan(world.services)
    assert [message.actor_name for message in world.queue] == ["search_in_doubt", "reconcile"]
    world.handle(world.queue.pop())
    assert records.get_job(job.job_id).state == JobState.PARSING
    assert world.run_until(job).state == JobState.COMPLETED
    assert (world.stats()["jobs_created"], Drift.select().count()) == (1, 0)


def test_job_found_while_an_orphan_is_cancelled_is_not_treated_as_an_orphan(world: World, hooks: ProxyHooks) -> None:
    world.faults(create_answer_lost=1, job_stuck=1)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    orphan = create_orphan(world, job, **{f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")})
    world.ahead += SCAN_INTERVAL
    sweep(world.services)
    world.queue.clear()
    hooks.on_request = once("POST", f"{PARSE}/{orphan.id}/cancel", lambda: search_in_doubt(world.services, job.job_id))
    reconcile(world.services)
    assert [change.subject for change in list_changes(9, what=ChangeKind.ORPHAN_JOB)] == [orphan.id]
    assert (records.get_job(job.job_id).state, Drift.select().count()) == (JobState.PARSING, 0)
    assert world.stats()["jobs"]["CANCELLED"] == 1


def test_provider_job_for_a_locally_parsed_document_is_cancelled_and_billed(world: World, hooks: ProxyHooks) -> None:
    """The provider returned 429 but created the job anyway."""

    def deny(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            each.status, each.response_json = 429, {"detail": "Too many requests"}

    world.faults(job_stuck=1)
    hooks.on_response = deny
    job = world.submit_sample()
    world.drain()
    assert records.get_job(job.job_id).state == JobState.RESERVED
    world.mode = Mode.LOCAL
    assert world.run_until(job).provenance == Provenance.STAND_IN
    run_scan(world)
    assert [drift.kind for drift in Drift.select()] == ["surplus"]
    assert world.stats()["jobs"]["CANCELLED"] == 1
    assert records.get_job(job.job_id).provenance == Provenance.STAND_IN


def test_job_with_malformed_metadata_is_an_orphan(world: World) -> None:
    (job,) = submit_documents(world, 1)
    orphan = create_orphan(world, job, parsegate_attempt="an attempt", parsegate_job="a job")
    run_scan(world)
    assert [change.subject for change in list_changes(9, what=ChangeKind.ORPHAN_JOB)] == [orphan.id]


def test_restored_database_waits_for_its_original_provider_url(world: World) -> None:
    """The same key at another URL may be another account, whose list lacks the missing jobs."""
    (paid,) = submit_documents(world, 1)
    world.run_until(paid)
    restore(world)
    with using(world, world.simulator.base_url):
        world.ahead += timedelta(minutes=5)
        request_scan(world.services)
        world.drain()
        assert read_restored() is not None
    search(world)


# Batch polling


def test_duplicate_reconcile_message_makes_no_requests(world: World) -> None:
    world.faults(job_stuck=1)
    submit_documents(world)
    request_scan(world.services)
    run_due_polls(world)
    before = world.stats()["requests"]
    reconcile(world.services)
    assert world.stats()["requests"] == before


def test_without_an_api_key_nothing_is_listed_and_each_job_reports_why(world: World) -> None:
    submitted = submit_documents(world)
    world.settle_simulator()
    with using(world, None):
        assert run_due_polls(world) == ["reconcile", *["ingest_result"] * BATCH_POLL_THRESHOLD]
        assert states(submitted) == {JobState.PARSING}
        assert Attempt.get().base_url in str(records.get_job(submitted[0].job_id).message)
    for job in submitted:
        assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == BATCH_POLL_THRESHOLD


def test_in_doubt_jobs_wait_while_another_provider_url_is_used(world: World) -> None:
    """The list there has none of them, and proves nothing."""
    world.faults(create_answer_lost=1)
    submitted = submit_documents(world)
    world.faults(create_answer_lost=0)
    elsewhere = serve(SimulatorSettings(), "127.0.0.1", 0)
    with using(world, elsewhere.base_url):
        for _ in range(5):
            wake_all(world.now())
            run_due_polls(world, 60)
        assert states(submitted) == {JobState.IN_DOUBT}
    elsewhere.stop()
    for job in submitted:
        assert world.run_until(job).state == JobState.COMPLETED
    assert (world.stats()["jobs_created"], Attempt.select().count()) == (BATCH_POLL_THRESHOLD, BATCH_POLL_THRESHOLD)


def test_jobs_not_yet_listed_are_polled_individually(world: World) -> None:
    world.faults(list_lag=1)
    submitted = submit_documents(world)
    world.settle_simulator()
    assert run_due_polls(world) == ["reconcile", *["ingest_result"] * BATCH_POLL_THRESHOLD]
    assert states(submitted) == {JobState.COMPLETED}


def test_unreadable_list_item_does_not_delay_other_jobs(world: World, hooks: ProxyHooks) -> None:
    """The item may belong to another client and stay in the list indefinitely."""

    def garble(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", PARSE):
            each.response_json["items"].append({"id": 7})

    submitted = submit_documents(world)
    world.settle_simulator()
    hooks.on_response = garble
    assert run_due_polls(world) == ["reconcile", *["ingest_result"] * BATCH_POLL_THRESHOLD]
    assert states(submitted) == {JobState.COMPLETED}


@pytest.mark.parametrize(("refusal", "words"), [({}, "API key"), ({"status": 500}, "500")], ids=["is", "may be"])
def test_in_doubt_jobs_wait_while_the_list_belongs_to_another_project(
    world: World, hooks: ProxyHooks, refusal: dict[str, Any], words: str
) -> None:
    """The attempt's uploaded file identifies the project, provided it can be fetched."""
    world.faults(create_500_before=1)
    submitted = submit_documents(world)
    world.faults(create_500_before=0)
    if refusal:
        hooks.on_request = answering("GET", FILES, **refusal)
    with using(world, world.services.settings.base_url, "llx-another-project"):
        for _ in range(5):
            wake_all(world.now())
            run_due_polls(world, 60)
    assert states(submitted) == {JobState.IN_DOUBT}
    assert all(words in str(records.get_job(job.job_id).message) for job in submitted)
    assert world.stats()["jobs_created"] == 0
    hooks.on_request = nothing
    for job in submitted:
        assert world.run_until(job).state == JobState.COMPLETED
    assert Attempt.select().where(Attempt.state == AttemptState.NEVER_MADE).count() == BATCH_POLL_THRESHOLD
