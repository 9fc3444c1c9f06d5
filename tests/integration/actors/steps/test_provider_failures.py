"""Failed provider jobs and rejected requests: their cost, their error messages and their effect on circuit breakers."""

import pytest

from domain.job.states import JobState
from models.jobs import records
from models.ratelimit.breakers import list_breakers
from models.storage.erasures import open_erasure
from models.tables import Attempt, BudgetWindow, Drift
from tests.support.database import KINDS
from tests.support.provider.proxy import FILES, PARSE, answering, nothing
from tests.support.provider.scenarios import (
    advance,
    delete,
    everything_stored,
    is_create,
    is_get,
    submit,
    world_with_hooks,
)
from tests.support.worker import working


@pytest.fixture
def world(request, hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path, getattr(request, "param", "sqlite")) as built:
        yield built


def failing(error_message, credits=None):
    def change_response(call):
        if is_get(call) and call.status == 200:
            call.response_json["job"] |= {
                "status": "FAILED",
                "error_message": error_message,
                "usage": {"credits": credits},
            }

    return change_response


def stopped_routes(world):
    return [view.group for view in list_breakers(world.now()) if view.breaker.is_open]


@pytest.mark.parametrize(
    ("error_message", "is_free"),
    [
        ("PDF_IS_PROTECTED", True),
        ("PDF_IS_BROKEN: no trailer", True),
        ("UNSUPPORTED_FILE_TYPE", True),
        ("NO_DATA_FOUND_IN_FILE", False),
        ("The worker crashed on page 7", False),
    ],
)
def test_a_failure_without_usage_keeps_its_reservation_and_is_then_assumed(world, hooks, error_message, is_free):
    hooks.on_response = failing(error_message)
    job = world.run_until(submit(world))
    advance(world, hours=23)
    reserved = Attempt.get().estimate
    assert (Attempt.get().settled_at, sum(window.reserved for window in BudgetWindow.select())) == (None, reserved)
    advance(world, hours=2)
    assert (records.get_job(job.job_id).cost, Attempt.get().assumed) == (0 if is_free else reserved, True)


@pytest.mark.parametrize(("error_message", "credits"), [("PDF_IS_PROTECTED", 2), ("The worker crashed", 0)])
def test_an_assumed_cost_of_a_failure_is_corrected_when_usage_arrives(world, hooks, error_message, credits):
    hooks.on_response = failing(error_message)
    job = world.run_until(submit(world))
    advance(world, hours=25)
    hooks.on_response = failing(error_message, credits)
    advance(world, hours=6)
    assert (records.get_job(job.job_id).cost, Attempt.get().assumed) == (1000 * credits, False)
    assert Drift.get().explained_at is not None


@pytest.mark.parametrize(
    ("error_message", "reason"),
    [
        ("Couldn't convert the file: font 'Å' is missing", "UNKNOWN"),
        ("PDF_IS_BROKEN: the cross-reference table ends early", "PDF_IS_BROKEN"),
    ],
)
def test_failed_job_keeps_the_providers_error_message(world, hooks, error_message, reason):
    hooks.on_response = failing(error_message, 0)
    job = world.run_until(submit(world))
    assert (job.state, job.reason, job.message) == (JobState.FAILED, reason, error_message)


@pytest.mark.parametrize("path", [FILES, PARSE])
def test_a_403_about_one_document_fails_only_that_document(world, hooks, path):
    hooks.on_request = answering("POST", path, 403, "This file belongs to another project")
    with working(world) as worker:
        forbidden = worker.run_until(submit(world, "forbidden.txt"), rounds=15)
        assert (forbidden.state, forbidden.reason, forbidden.cost) == (JobState.FAILED, "http_403", 0)
        assert stopped_routes(world) == []
        hooks.on_request = nothing
        assert worker.run_until(submit(world, "allowed.txt"), rounds=15).state == JobState.COMPLETED


def test_a_403_about_one_result_does_not_stop_other_documents(world, hooks):
    with working(world) as worker:
        forbidden = worker.run_until(submit(world, "forbidden.txt"), JobState.PARSING)
        hooks.on_request = answering("GET", f"{PARSE}/{Attempt.get().provider_job_id}", 403)
        worker.handle("ingest_result", forbidden.job_id)
        assert stopped_routes(world) == []
        assert worker.run_until(submit(world, "allowed.txt"), rounds=15).state == JobState.COMPLETED


@pytest.mark.parametrize("status", [401, 403])
def test_a_refused_key_stops_sending_and_loses_no_document(world, hooks, status):
    def refuse(call):
        call.status, call.response_json = status, {"detail": "This project is disabled"}

    hooks.on_request = refuse
    with working(world) as worker:
        job = submit(world)
        worker.drain()
        assert (len(stopped_routes(world)), records.get_job(job.job_id).state) == (3, JobState.RESERVED)
        hooks.on_request = nothing
        assert worker.run_until(job).state == JobState.COMPLETED


def test_a_key_that_may_read_but_not_parse_does_not_fail_the_whole_backlog(world, hooks):
    hooks.on_request = answering("POST", FILES, 403)
    with working(world) as worker:
        backlog = [submit(world, f"{number}.txt") for number in range(7)]
        worker.drain()
        waiting = [job for job in backlog if records.get_job(job.job_id).state != JobState.FAILED]
        assert len(waiting) == 2
        hooks.on_request = nothing
        assert [worker.run_until(job).state for job in waiting] == [JobState.COMPLETED] * 2


@pytest.mark.parametrize("world", KINDS, indirect=True)
@pytest.mark.parametrize("quoted_by", ["failed job", "refused upload", "refused create", "create after the deletion"])
def test_deleting_a_document_removes_its_name_from_every_error(world, hooks, quoted_by):
    name = "jane-doe-diagnosis"
    job = submit(world, f"{name}.txt", "Some text.")

    def delete_during_create(call):
        if is_create(call):
            open_erasure(job.document_id, initiator="me", why="asked", now=world.now(), instance="test", exchange=True)
            call.status, call.response_json = 422, {"detail": f"Cannot read {name}.txt"}

    if quoted_by == "failed job":
        hooks.on_response = failing(f"Cannot read {name}.txt", 0)
    elif quoted_by == "create after the deletion":
        hooks.on_request = delete_during_create
    else:
        hooks.on_request = answering(
            "POST", FILES if quoted_by == "refused upload" else PARSE, 422, f"Cannot read {name}.txt"
        )
    world.run_until(job)
    assert any(name in step.why for step in records.history(job.job_id))
    delete(world, job)
    assert name not in everything_stored(world.folder / "store")


@pytest.mark.parametrize(("name", "is_supported"), [("cut.docx", True), ("cut.XLSX", True), ("cut.key", False)])
def test_a_truncated_office_file_is_not_blamed_on_its_type(world, name, is_supported):
    job = world.run_until(submit(world, name, "PK\x03\x04 cut off"))
    assert (job.state, job.reason) == (JobState.FAILED, "UNSUPPORTED_FILE_TYPE")
    assert "damaged" in job.message
    assert ("type" not in job.message) == is_supported
