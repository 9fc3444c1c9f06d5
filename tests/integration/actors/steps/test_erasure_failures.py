"""Deletion at an unreliable provider: every resource is eventually removed or recorded as given up."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from io import BytesIO
from uuid import uuid4

import pytest

from actors.scheduler.loop import sweep
from actors.steps.erase import GIVE_UP_AFTER, erase_document
from domain.wire.messages import Message
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.service_tables import RateLimitState
from models.storage import erasures
from models.tables import Attempt, Job
from models.trial.open_data import note_trial
from tests.support.orphan_jobs import create_orphan, run_scan
from tests.support.provider.proxy import FILES, PARSE, Exchange, ProxyHooks, answering, nothing, once
from tests.support.worker import working
from tests.support.world import KEY, World


def parsed(world: World) -> Job:
    """A document that has ended, and of which the provider has a job and a file."""
    return world.run_until(world.submit_sample())


def delete(world: World, job: Job) -> None:
    erasures.open_erasure(
        job.document_id, initiator="me", why="asked for", now=world.now(), instance="i", exchange=True
    )
    erase_document(world.services, job.document_id)


def try_again(world: World) -> None:
    world.ahead += timedelta(hours=1)
    sweep(world.services)
    world.drain()


def waits_for(job: Job) -> str:
    """Return why the deletion is unfinished, or an empty string if it is done."""
    erasure = erasures.get_erasure(job.document_id)
    assert erasure is not None
    assert (erasure.finished_at is None) == (erasure.last_error is not None)
    return erasure.last_error or ""


def outcomes(job: Job) -> dict[str, str]:
    """Return the outcome for each provider resource, keyed by the last segment of its URL."""
    things = erasures.list_removals(job.document_id)
    return {thing.place.rpartition("/")[2]: thing.outcome for thing in things if thing.what.startswith("provider")}


@pytest.mark.parametrize(("method", "path"), [("DELETE", PARSE), ("DELETE", FILES), ("GET", FILES)])
def test_deletion_rejected_by_the_provider_is_retried(world: World, hooks: ProxyHooks, method: str, path: str) -> None:
    job = parsed(world)
    hooks.on_request = answering(method, path, 400, "not while it is in use")
    delete(world, job)
    assert "not while it is in use" in waits_for(job)
    hooks.on_request = nothing
    try_again(world)
    assert waits_for(job) == ""
    assert (world.stats()["jobs_deleted"], world.stats()["files"]) == (1, 0)


@pytest.mark.parametrize("status", [404, 405, 422])
def test_deletion_finishes_and_records_when_uploads_cannot_be_listed(
    world: World, hooks: ProxyHooks, status: int
) -> None:
    """A server that speaks the provider's API may have no such list."""
    job = parsed(world)
    hooks.on_request = answering("GET", FILES, status)
    delete(world, job)
    sought = f"files?external_file_id={Attempt.get().attempt_id}"
    assert (waits_for(job), outcomes(job)[sought]) == ("", "given_up")
    assert sorted(outcomes(job).values()) == ["given_up", "removed", "removed"]


def test_deletion_waits_while_the_list_still_shows_a_deleted_file(world: World, hooks: ProxyHooks) -> None:
    """The list may be stale."""
    job, ours = parsed(world), str(Attempt.get().attempt_id)

    def behind(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", FILES):
            each.response_json["items"] = [
                {"id": "dfl-gone", "name": "a.pdf", "project_id": "p", "external_file_id": ours}
            ]

    hooks.on_response = behind
    delete(world, job)
    assert "deleted" in waits_for(job)
    hooks.on_response = nothing
    try_again(world)
    assert waits_for(job) == ""


@pytest.mark.parametrize(("status", "is_done"), [(404, True), (400, False)])
def test_already_deleted_upload_does_not_prevent_removing_others(
    world: World, hooks: ProxyHooks, status: int, is_done: bool
) -> None:
    """The upload may have been removed since it was listed. A rejected deletion is retried."""
    job, ours = parsed(world), str(Attempt.get().attempt_id)
    assert world.services.provider is not None
    world.services.provider.client.upload_file(BytesIO(b"%PDF-"), "a.pdf", external_file_id=ours)
    listed = [{"id": "dfl-first", "external_file_id": ours}]

    def first(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", FILES):
            each.response_json["items"] = [*listed, *each.response_json["items"]]
        if each.path == f"{FILES}/dfl-first":
            listed.clear()
            each.status, each.response_json = status, {"detail": "no"}

    hooks.on_response = first
    delete(world, job)
    assert (waits_for(job) == "", world.stats()["files"] == 0) == (is_done, is_done)
    try_again(world)
    assert (waits_for(job), world.stats()["files"]) == ("", 0)


def test_deletion_at_another_provider_url_waits_and_is_eventually_abandoned(world: World) -> None:
    job, right = parsed(world), world.services
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, KEY))) as other:
        world.services = replace(right, provider=other)
        delete(world, job)
        assert right.provider.base_url in waits_for(job)
        assert set(outcomes(job).values()) == set()
        world.ahead += GIVE_UP_AFTER
        try_again(world)
    world.services = right
    assert (waits_for(job), set(outcomes(job).values())) == ("", {"given_up"})


def test_deletion_in_a_trial_does_not_wait_for_a_simulator_on_another_port(world: World) -> None:
    job = parsed(world)
    Attempt.update(base_url="http://127.0.0.1:1").execute()
    note_trial(is_aside=False)
    delete(world, job)
    assert (waits_for(job), set(outcomes(job).values())) == ("", {"absent"})


def test_surplus_job_found_during_the_last_removal_is_removed_too(world: World, hooks: ProxyHooks) -> None:
    """Reconciliation can run at any time. The surplus job is settled before it is deleted."""
    job = parsed(world)
    create_orphan(world, job, parsegate_attempt=str(Attempt.get().attempt_id))
    world.settle_simulator()
    hooks.on_request = once("GET", FILES, lambda: run_scan(world))
    delete(world, job)
    assert waits_for(job)
    assert world.stats()["jobs_deleted"] == 1
    assert Attempt.select().count() == 2
    for _ in range(3):
        try_again(world)
    assert (waits_for(job), world.stats()["jobs_deleted"]) == ("", 2)


def test_finished_or_unknown_deletion_takes_no_permit(world: World) -> None:
    job, other = parsed(world), parsed(world)
    delete(world, job)
    before = world.stats()["requests"]
    with working(world) as worker:
        for document_id in (job.document_id, other.document_id, uuid4()):
            world.queue.append(Message.for_actor("erase_document", world.now(), document_id=document_id))
        worker.drain()
    assert RateLimitState.select().where(RateLimitState.seen_at.is_null(False)).count() == 0, "nobody took a slot"
    assert (world.stats()["requests"], len(erasures.list_removals(other.document_id))) == (before, 0)
