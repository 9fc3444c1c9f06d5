"""Jobs that queue on a small plan, or run for hours, are not stuck."""

from datetime import UTC, datetime

import pytest

from domain.job.states import JobState
from models.jobs import attempts, records
from models.tables import Attempt
from tests.support.database import KINDS
from tests.support.provider.proxy import PARSE
from tests.support.provider.scenarios import advance, is_get, submit, world_with_hooks


@pytest.fixture
def statuses(hooks):
    """By provider job id, the status to report instead of the real one, until the job is cancelled."""
    reported = {}

    def change_response(call):
        if call.method == "POST" and call.path.endswith("/cancel"):
            reported[call.path.split("/")[-2]] = "CANCELLED"
        elif call.method == "GET" and call.path.startswith(PARSE) and call.status == 200:
            for row in [call.response_json["job"]] if is_get(call) else call.response_json["items"]:
                row["status"] = reported.get(row["id"], row["status"])

    hooks.on_response = change_response
    return reported


@pytest.fixture
def world(request, hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path, getattr(request, "param", "sqlite")) as built:
        yield built


def send(world, statuses, name, status, **fields):
    """Send a document whose job the provider reports in a status; returns our job and the provider's id."""
    job = world.run_until(submit(world, name, **fields), JobState.PARSING)
    provider_job_id = attempts.for_job(job.job_id)[0].provider_job_id
    statuses[provider_job_id] = status
    world.settle_simulator()
    return job, provider_job_id


def cancel_requests(world):
    return world.stats()["cancel_requests"]


@pytest.mark.parametrize("world", KINDS, indirect=True)
def test_a_backlog_that_drains_for_hours_completes_without_a_cancellation(world, statuses):
    backlog = [send(world, statuses, f"{number}.txt", "PENDING") for number in range(6)]
    for _, provider_job_id in backlog:
        del statuses[provider_job_id]
        advance(world, 3, minutes=30)
    assert [records.get_job(job.job_id).state for job, _ in backlog] == [JobState.COMPLETED] * 6
    assert (cancel_requests(world), world.stats()["jobs_created"]) == (0, 6)


def test_a_pending_job_is_stuck_once_the_jobs_before_it_have_stopped_finishing(world, statuses):
    _, ahead = send(world, statuses, "ahead.txt", "PENDING")
    send(world, statuses, "behind.txt", "PENDING")
    advance(world, minutes=80)
    del statuses[ahead]
    advance(world, 4, minutes=30)
    assert cancel_requests(world) == 0
    advance(world, minutes=31)
    assert cancel_requests(world) == 1


def test_later_jobs_that_finish_do_not_excuse_a_pending_job(world, statuses):
    send(world, statuses, "stuck.txt", "PENDING")
    advance(world, minutes=90)
    assert world.run_until(submit(world, "later.txt")).state == JobState.COMPLETED
    advance(world, minutes=31)
    assert cancel_requests(world) == 1


def test_a_job_behind_another_clients_running_job_waits_but_not_for_ever(world, hooks, statuses):
    _, ours = send(world, statuses, "ours.txt", "PENDING")
    report = hooks.on_response

    def list_a_running_job(call):
        report(call)
        if (call.method, call.path) == ("GET", PARSE):
            now = datetime.now(UTC).isoformat()
            call.response_json["items"].append(
                {"id": "pjb-other", "project_id": "p", "status": "RUNNING", "updated_at": now}
            )

    hooks.on_response = list_a_running_job
    advance(world, 5, hours=2)
    assert statuses[ours] == "PENDING"
    advance(world, 8, hours=2)
    assert statuses[ours] == "CANCELLED"


def test_a_job_that_starts_late_gets_its_whole_timeout_and_is_then_sent_again(world, statuses):
    job, provider_job_id = send(world, statuses, "late.txt", "PENDING")
    advance(world, minutes=100)
    statuses[provider_job_id] = "RUNNING"
    advance(world, 4, minutes=30)
    assert cancel_requests(world) == 0
    advance(world, minutes=31)
    assert cancel_requests(world) == 1
    assert world.run_until(job).state == JobState.COMPLETED


@pytest.mark.parametrize("why", ["pages", "requested timeout"])
def test_a_large_job_may_run_for_hours_and_the_job_behind_it_waits(world, statuses, why):
    timeouts = {"base_in_seconds": 7200, "extra_time_per_page_in_seconds": 300}
    options = {} if why == "pages" else {"processing_control": {"timeouts": timeouts}}
    large, provider_job_id = send(world, statuses, "large.txt", "RUNNING", options=options)
    Attempt.update(page_limit=300 if why == "pages" else 48).where(Attempt.job == large.job_id).execute()
    send(world, statuses, "behind.txt", "PENDING")
    advance(world, minutes=1)
    advance(world, 5, hours=1)
    assert cancel_requests(world) == 0
    advance(world, minutes=70)
    assert statuses[provider_job_id] == "CANCELLED"
