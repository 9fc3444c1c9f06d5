"""``DELETE /v1/documents/{job_id}`` and ``.../erasure``: permissions, responses and immediate file removal."""

from collections.abc import Iterator
from pathlib import Path
from uuid import UUID, uuid4

import pytest

from domain.job.documents import ParsedPage
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope
from models.storage.erasures import finish_erasure
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, complete, running_gateway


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


def submit_job(gateway: Gateway, **fields: str) -> str:
    client = gateway.client(TokenScope.SUBMIT)
    answer = client.post("/v1/documents", files={"file": ("secret.txt", b"a word")}, data=fields)
    return str(answer.raise_for_status().json()["job_id"])


def test_delete_requires_submit_scope_and_removes_files(gateway: Gateway, publisher: RecordingPublisher) -> None:
    job_id = submit_job(gateway)
    complete(gateway, job_id, [ParsedPage(1, markdown="a word", text="a word")])
    assert len(gateway.files()) == 3
    path = f"/v1/documents/{job_id}"
    assert gateway.client(TokenScope.READ).delete(path).status_code == 403
    assert gateway.client(TokenScope.SUBMIT, "other").delete(path).status_code == 404
    client = gateway.client(TokenScope.SUBMIT)
    assert client.get(f"{path}/erasure").json()["type"] == "/problems/not_deleted"
    assert client.delete(f"/v1/documents/{uuid4()}").status_code == 404
    erasure = client.delete(path).raise_for_status().json()
    assert gateway.files() == set(), "before the answer"
    assert [(thing["what"], thing["outcome"]) for thing in erasure["removed"]] == [
        ("raw_file", "removed"),
        ("result", "removed"),
        ("result", "removed"),
        ("result", "absent"),  # the archive, which a local result does not have
    ]
    assert erasure["why"]
    assert erasure["finished_at"] is None
    assert erasure["asked_by"].startswith("submit-")
    last = publisher.enqueued[-1]
    assert (last.actor_name, last.kwargs) == ("erase_document", {"document_id": erasure["document_id"]})
    assert gateway.client(TokenScope.READ).get(f"{path}/erasure").json() == erasure
    assert gateway.client(TokenScope.ADMIN).delete(path).json() == erasure, "asked again, the same"


@pytest.mark.parametrize("rest", ["", "/result", "/events", "/cancel", "/retry"])
def test_deleted_job_is_410_even_for_admins(gateway: Gateway, rest: str) -> None:
    job_id = submit_job(gateway)
    client = gateway.client(TokenScope.ADMIN)
    client.delete(f"/v1/documents/{job_id}").raise_for_status()
    method = "POST" if rest in {"/cancel", "/retry"} else "GET"
    gone = client.request(method, f"/v1/documents/{job_id}{rest}")
    assert (gone.status_code, gone.json()["type"]) == (410, "/problems/document_deleted")
    assert gone.json()["erasure"] == f"/v1/documents/{job_id}/erasure"
    assert client.get("/v1/documents").json()["items"] == []


def test_deleted_document_cannot_be_resubmitted(gateway: Gateway) -> None:
    document_id = str(uuid4())
    job_id = submit_job(gateway, document_id=document_id)
    client = gateway.client(TokenScope.SUBMIT)
    client.delete(f"/v1/documents/{job_id}").raise_for_status()
    again = client.post("/v1/documents", files={"file": ("a.txt", b"a word")}, data={"document_id": document_id})
    assert (again.status_code, "deleted" in again.json()["detail"]) == (409, True)
    assert gateway.files() == set()


def test_deleting_again_after_erasure_enqueues_nothing(gateway: Gateway, publisher: RecordingPublisher) -> None:
    path = f"/v1/documents/{submit_job(gateway)}"
    client = gateway.client(TokenScope.SUBMIT)
    document_id = client.delete(path).raise_for_status().json()["document_id"]
    assert finish_erasure(UUID(document_id), host_now())
    publisher.enqueued.clear()
    assert client.delete(path).raise_for_status().json()["finished_at"] is not None
    assert publisher.enqueued == []
