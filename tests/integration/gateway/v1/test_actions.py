"""``POST .../cancel`` and ``.../retry``: permissions, responses and enqueued messages."""

from collections.abc import Iterator
from pathlib import Path
from uuid import UUID, uuid4

import pytest

from domain.job.states import JobState
from domain.job.transitions import JOINED
from models.admin.tokens import TokenScope
from models.jobs import records
from models.jobs.records import StoredFile
from models.tables import Job
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, running_gateway
from tests.support.stored_jobs import fail_job, submit_job


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    with (
        state_of(request.param, tmp_path),
        running_gateway(tmp_path / "store", publisher=lambda pool: publisher) as running,
    ):
        yield running


def test_cancel_requires_submit_scope_and_is_idempotent(gateway: Gateway) -> None:
    job_id = submit_job()
    path = f"/v1/documents/{job_id}/cancel"
    assert gateway.client(TokenScope.READ).post(path).status_code == 403
    assert gateway.client(TokenScope.SUBMIT, "other").post(path).status_code == 404
    body = gateway.client(TokenScope.SUBMIT).post(path).raise_for_status().json()
    assert (body["job_id"], body["state"], body["reason"]) == (job_id, "cancelled", "cancelled")
    assert "submit-" in body["message"], "names the token"
    assert gateway.client(TokenScope.SUBMIT).post(path).json() == body
    fail_job(done := submit_job())
    refused = gateway.client(TokenScope.ADMIN).post(f"/v1/documents/{done}/cancel")
    assert (refused.status_code, refused.json()["type"]) == (409, "/problems/job_has_ended")
    assert gateway.client(TokenScope.ADMIN).post(f"/v1/documents/{uuid4()}/cancel").status_code == 404


def test_cancel_unsent_is_idempotent_and_leaves_a_job_that_has_started(gateway: Gateway) -> None:
    path = f"/v1/documents/{submit_job()}/cancel-unsent"
    assert gateway.client(TokenScope.READ).post(path).status_code == 403
    assert gateway.client(TokenScope.SUBMIT, "other").post(path).status_code == 404
    http = gateway.client(TokenScope.SUBMIT)
    assert [http.post(path).raise_for_status().json()["state"] for _ in range(2)] == ["cancelled"] * 2

    sent = submit_job()
    Job.update(state=JobState.PARSING).where(Job.job_id == sent).execute()
    refused = http.post(f"/v1/documents/{sent}/cancel-unsent")
    assert (refused.status_code, refused.json()["type"]) == (409, "/problems/job_was_sent")
    assert records.get_job(UUID(sent)).state == JobState.PARSING


def test_only_a_repeat_with_another_correlation_id_shows_in_the_history(gateway: Gateway) -> None:
    http = gateway.client(TokenScope.SUBMIT)

    def joined_after(**fields: str) -> int:
        response = http.post("/v1/documents", files={"file": ("a.txt", b"Text")}, data={"document_id": "a", **fields})
        history = http.get(response.headers["Location"]).json()["history"]
        return sum(step["who"] == JOINED for step in history)

    first = str(uuid4())
    assert joined_after(correlation_id=first) == joined_after(correlation_id=first) == joined_after() == 0
    assert joined_after(correlation_id=str(uuid4())) == 1


@pytest.mark.parametrize(("content", "actor"), [(None, "fetch_source"), (StoredFile("a" * 64, 1), "check_budget")])
def test_retry_returns_and_enqueues_new_job(
    gateway: Gateway, publisher: RecordingPublisher, content: StoredFile | None, actor: str
) -> None:
    job_id = submit_job(content)
    path = f"/v1/documents/{job_id}/retry"
    refused = gateway.client(TokenScope.SUBMIT).post(path)
    assert (refused.status_code, refused.json()["type"]) == (409, "/problems/nothing_to_retry")
    fail_job(job_id)
    assert gateway.client(TokenScope.READ).post(path).status_code == 403
    assert gateway.client(TokenScope.SUBMIT, "other").post(path).status_code == 404
    answer = gateway.client(TokenScope.SUBMIT).post(path)
    body = answer.json()
    assert (answer.status_code, body["redoes"], body["state"]) == (202, job_id, "received")
    assert answer.headers["location"] == f"/v1/documents/{body['job_id']}"
    assert [(one.actor_name, one.kwargs) for one in publisher.enqueued] == [(actor, {"job_id": body["job_id"]})]
    assert gateway.client(TokenScope.SUBMIT).post(path).json() == body | {"is_repeat": True}
    shown = gateway.client(TokenScope.READ).get(answer.headers["location"]).json()
    assert shown["redoes"] == job_id
