"""Provider cache hits, returned either as the earlier job or as a new job with zero cost."""

from datetime import datetime, timedelta
from io import BytesIO
from uuid import uuid4

import httpx
import pytest

from actors.recovery.reconcile import reconcile
from domain.job.states import AttemptState, JobState
from domain.wire.messages import EventMessage
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import ParseRequest
from models.jobs import attempts, records
from models.money.usage import Calendar, GroupBy, UsageFilter, usage_report
from models.tables import Attempt, Drift
from tests.support.database import KINDS
from tests.support.provider.proxy import PARSE, nothing
from tests.support.provider.scenarios import (
    advance,
    delete,
    everything_stored,
    is_create,
    is_get,
    submit,
    world_with_hooks,
)
from tests.support.world import KEY

TEXT = "The same letter."
CREATORS = {
    "another installation": {"parsegate_instance": "neighbour-secret", "parsegate_attempt": str(uuid4())},
    "the SDK with metadata": {"customer": "neighbour-secret"},
    "the SDK": {},
}


@pytest.fixture
def world(request, hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path, getattr(request, "param", "sqlite")) as built:
        yield built


@pytest.fixture
def direct(simulator):
    with LlamaParseClient(simulator.base_url, KEY) as client:
        yield client


def create_directly(direct, metadata):
    file = direct.upload_file(BytesIO(TEXT.encode()), "neighbour-secret.txt")
    return direct.create_job(ParseRequest(tier="cost_effective", file_id=file.id, user_metadata=metadata)).job.id


def answer_with(world, hooks, provider_job_id, *, always=False):
    """Answer create calls with an earlier job in any status; unless `always`, only those that allow the cache."""

    def change_response(call):
        if is_create(call) and (always or not call.request_json.get("disable_cache")):
            url = f"{world.simulator.base_url}{PARSE}/{provider_job_id}"
            call.status, call.response_json = (
                200,
                httpx.get(url, headers={"Authorization": f"Bearer {KEY}"}).json()["job"],
            )
            created_at = datetime.fromisoformat(call.response_json["created_at"]) - timedelta(seconds=10)
            call.response_json["created_at"] = created_at.isoformat()

    hooks.on_request = change_response


def report_running(call):
    if is_create(call) or is_get(call):
        call.response_json.get("job", call.response_json)["status"] = "RUNNING"


def outcome(job):
    return job.state, job.provenance, job.cost


@pytest.mark.parametrize("world", KINDS, indirect=True)
def test_own_earlier_job_completes_a_second_document_at_no_cost(world):
    world.faults(cache_returns_earlier_job=1, cache_hit_unmarked=1)
    first = world.run_until(submit(world, "a.txt", TEXT))
    second = world.run_until(submit(world, "b.txt", TEXT, tenant="other"), rounds=20)
    assert [outcome(first), outcome(second)] == [("completed", "real", 3000), ("completed", "cached", 0)]
    assert second.parsed_sha256 == first.parsed_sha256
    usage = usage_report(GroupBy.TENANT, UsageFilter(), Calendar.from_settings(world.services.settings))
    assert {row.key: row.saved for row in usage.rows} == {"default": 0, "other": 0}
    assert (world.stats()["jobs_created"], Drift.select().count()) == (1, 0)
    delete(world, second)
    assert world.stats()["delete_requests"] == 0
    delete(world, first)
    assert (world.stats()["jobs_deleted"], world.stats()["files"]) == (1, 0)


@pytest.mark.parametrize("creator", CREATORS)
def test_a_foreign_earlier_job_is_free_and_is_neither_shown_nor_deleted(world, hooks, direct, creator):
    earlier = create_directly(direct, CREATORS[creator])
    world.wait_for_provider_completion()
    answer_with(world, hooks, earlier)
    job = world.run_until(submit(world, text=TEXT), rounds=20)
    assert outcome(job) == ("completed", "cached", 0)
    assert (Attempt.get().assumed, Drift.select().count()) == (False, 0)
    assert "neighbour-secret" not in everything_stored(world.folder / "store")
    reconcile(world.services)
    delete(world, job)
    assert (world.stats()["delete_requests"], world.stats()["cancel_requests"]) == (0, 0)


@pytest.mark.parametrize("creator", CREATORS)
def test_an_earlier_job_that_is_still_running_is_awaited(world, hooks, direct, creator):
    answer_with(world, hooks, create_directly(direct, CREATORS[creator]))
    world.wait_for_provider_completion()
    hooks.on_response = report_running
    job = world.run_until(submit(world, text=TEXT), JobState.PARSING, rounds=5)
    advance(world, 3, minutes=1)
    assert records.get_job(job.job_id).state == JobState.PARSING
    hooks.on_response = nothing
    advance(world, minutes=5)
    assert outcome(records.get_job(job.job_id)) == ("completed", "cached", 0)


@pytest.mark.parametrize("creator", CREATORS)
def test_cancelling_leaves_the_earlier_job_running(world, hooks, direct, creator):
    world.faults(job_stuck=1)
    answer_with(world, hooks, create_directly(direct, CREATORS[creator]))
    job = world.run_until(submit(world, text=TEXT), JobState.PARSING, rounds=5)
    world.cancel(job)
    advance(world, seconds=1)
    assert (Attempt.get().state, Attempt.get().billed) == (AttemptState.CANCELLED, 0)
    assert world.stats()["cancel_requests"] == 0


@pytest.mark.parametrize("end", ["stuck", "cancelled", "deleted"])
def test_an_earlier_job_without_a_result_is_left_alone_and_the_cache_is_bypassed(world, hooks, direct, end):
    world.faults(job_stuck=1)
    earlier = create_directly(direct, CREATORS["another installation"])
    world.faults(job_stuck=0)
    answer_with(world, hooks, earlier)
    job = world.run_until(submit(world, text=TEXT), JobState.PARSING, rounds=5)
    if end == "stuck":
        advance(world, hours=2)
    else:
        direct.cancel_job(earlier)
    if end == "deleted":
        direct.delete_job(earlier)
    assert outcome(world.run_until(job, rounds=20)) == ("completed", "real", 3000)
    assert [attempt.billed for attempt in attempts.for_job(job.job_id)] == [0, 3000]
    assert world.stats()["cancel_requests"] == (0 if end == "stuck" else 1)


def test_a_provider_that_keeps_answering_with_a_failed_job_fails_the_document_without_its_text(world, hooks, direct):
    world.faults(job_fails_free_text=1)
    answer_with(world, hooks, create_directly(direct, CREATORS["the SDK"]), always=True)
    world.settle_simulator()
    job = world.run_until(submit(world, text=TEXT), rounds=20)
    advance(world, seconds=1)
    assert (job.state, job.reason) == (JobState.FAILED, "no_result")
    assert [attempt.billed for attempt in attempts.for_job(job.job_id)] == [0, 0]
    assert "neighbour-secret" not in everything_stored(world.folder / "store")


def test_a_webhook_cannot_lend_a_job(world, direct):
    earlier = create_directly(direct, CREATORS["the SDK"])
    world.wait_for_provider_completion()
    world.faults(create_500_before=1)
    job = world.run_until(submit(world, text=TEXT), JobState.IN_DOUBT)
    world.handle_event(EventMessage(job_id=job.job_id, provider_job_id=earlier))
    assert (records.get_job(job.job_id).state, Attempt.get().provider_job_id) == (JobState.IN_DOUBT, None)


def test_our_job_for_other_bytes_is_no_cache_hit(world, hooks):
    world.run_until(submit(world, "a.txt"))
    answer_with(world, hooks, Attempt.get().provider_job_id)
    job = world.run_until(submit(world, "b.txt"), JobState.IN_DOUBT, rounds=5)
    assert attempts.for_job(job.job_id)[0].provider_job_id is None


def test_a_job_from_a_lost_create_call_is_booked_although_the_next_attempt_borrows_it(world, hooks):
    def hide_from_list(call):
        if (call.method, call.path) == ("GET", PARSE):
            call.response_json["items"] = []

    hooks.on_response = hide_from_list
    world.faults(cache_returns_earlier_job=1, create_answer_lost=1)
    job = world.run_until(submit(world), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    assert outcome(world.run_until(job, rounds=60)) == ("completed", "cached", 0)
    hooks.on_response = nothing
    world.services.enqueue("reconcile")
    world.ahead += timedelta(minutes=30)
    advance(world, 2, minutes=1)
    assert records.get_job(job.job_id).cost == 1000 * world.stats()["credits_billed"] == 3000


@pytest.mark.parametrize("stripped", [["get"], ["create"], ["create", "get"]], ids="+".join)
def test_our_job_without_metadata_is_still_ours(world, hooks, stripped):
    def strip(call):
        if ("create" in stripped and is_create(call)) or ("get" in stripped and is_get(call)):
            call.response_json.get("job", call.response_json).pop("user_metadata")

    hooks.on_response = strip
    job = world.run_until(submit(world), rounds=20)
    assert outcome(job) == ("completed", "real", 3000)
    delete(world, job)
    assert world.stats()["jobs_deleted"] == 1


def test_a_get_corrects_what_a_create_response_without_metadata_suggested(world, hooks, direct):
    def look_old(call):
        if is_create(call):
            call.response_json |= {"user_metadata": None, "created_at": "2020-01-01T00:00:00Z"}

    def look_new(call):
        if is_create(call):
            call.response_json |= {"user_metadata": None, "created_at": None, "status": "PENDING"}

    hooks.on_response = look_old
    assert outcome(world.run_until(submit(world), rounds=20)) == ("completed", "real", 3000)
    answer_with(world, hooks, create_directly(direct, CREATORS["another installation"]))
    hooks.on_response = look_new
    assert outcome(world.run_until(submit(world, text=TEXT), rounds=20)) == ("completed", "cached", 0)


@pytest.mark.parametrize("earlier", ["other options", "not billed yet", "deleted"])
def test_zero_cost_is_accepted_after_parsing_the_same_bytes(world, earlier):
    world.faults(cache_hit_unmarked=1, usage_never=int(earlier == "not billed yet"))
    options = {"version": "latest"} if earlier == "other options" else {}
    first = world.run_until(submit(world, "a.txt", TEXT, options={"page_ranges": {"max_pages": 1}} | options))
    if earlier == "deleted":
        delete(world, first)
    world.faults(usage_never=0, usage_zero=1)
    second = world.run_until(submit(world, "b.txt", TEXT, options={"page_ranges": {"max_pages": 1}}))
    assert (outcome(second), Drift.select().count()) == (("completed", "cached", 0), 0)


def test_zero_cost_is_not_accepted_after_48_hours(world):
    world.faults(cache_hit_unmarked=1)
    world.run_until(submit(world, "a.txt", TEXT))
    world.ahead += timedelta(hours=49)
    second = world.run_until(submit(world, "b.txt", TEXT))
    assert second.cost == attempts.for_job(second.job_id)[0].estimate > 0
    assert [drift.kind for drift in Drift.select()] == ["unexplained_zero"]


def test_a_slow_poll_does_not_cancel_the_provider_job_that_another_worker_has_stored(world, hooks, monkeypatch):
    hooks.on_response = report_running
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.wait_for_provider_completion()
    Attempt.update(borrowed=True).execute()  # The create response had no tags. Each poll now corrects this.
    event = EventMessage(job_id=job.job_id)
    provider_class = type(world.services.provider)
    fetch_result = provider_class.fetch_result

    def fetch_and_be_overtaken(*arguments, **options):
        still_running = fetch_result(*arguments, **options)
        monkeypatch.setattr(provider_class, "fetch_result", fetch_result)
        hooks.on_response = nothing
        world.handle_event(event)
        return still_running

    monkeypatch.setattr(provider_class, "fetch_result", fetch_and_be_overtaken)
    world.handle_event(event)

    assert (records.get_job(job.job_id).state, Attempt.get().borrowed) == (JobState.COMPLETED, False)
    assert world.stats()["cancel_requests"] == 0
