"""The legacy webhook routes: responses, signature checks and the rejection log."""

import json
from collections import Counter
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pytest

from domain.clock import parse_utc
from domain.job.states import JobState
from domain.result.stored import decode_pages
from domain.wire.signatures import signature_003
from gateway.dependencies import host_now
from gateway.webhooks.rejections import MAX_HEADER_CHARACTERS
from models.admin.rejected_webhooks import Rejection, count_rejections, latest_rejections, record_rejections
from models.admin.tokens import TokenScope
from models.service_tables import RejectedWebhook
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, end, running_gateway, settings_of
from tests.support.money import create_job

SECRET, OLD_SECRET = "the-new-003-secret", "the-old-003-secret"


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    settings = settings_of(LLAMAPARSE_WEBHOOK_SECRET=f"{SECRET}, {OLD_SECRET}")
    with (
        state_of(request.param, tmp_path),
        running_gateway(tmp_path / "store", settings=settings, publisher=lambda _: publisher) as running,
    ):
        yield running


def post(gateway: Gateway, path: str, body: bytes, signature: str | None = None, secret: str = SECRET) -> Any:
    headers = {"X-Webhook-Signature": signature_003(secret, body) if signature is None else signature}
    return httpx.post(f"{gateway.url}{path}", content=body, headers=headers, timeout=30)


def parsed(job_id: str, markdown: str = "# Policy", **fields: Any) -> bytes:
    raw = markdown.encode()
    artifact = {"type": "markdown", "content": markdown, "sha256": sha256(raw).hexdigest(), "bytes": len(raw)}
    return json.dumps({"job_id": job_id, "status": "parsed", "artifacts": [artifact], **fields}).encode()


def rejected(gateway: Gateway, count: int) -> dict[str, Any]:
    """Fetch the rejection report and check that it counts `count` rejections."""
    report = dict(gateway.client(TokenScope.ADMIN).get("/v1/webhooks/rejected").raise_for_status().json())
    assert sum(report["counts"].values()) == count
    return report


def test_both_routes_return_legacy_response(gateway: Gateway, publisher: RecordingPublisher) -> None:
    job = create_job(host_now())
    job_id, document_id = str(job.job_id), str(job.document_id)
    body = parsed(job_id, document_id=document_id, parse_job_id="pjb-1")
    for path, secret in ((f"/webhook/llamaparse/{job_id}", OLD_SECRET), ("/api/v1/webhooks/llamaparse", SECRET)):
        answer = post(gateway, path, body, secret=secret)
        assert answer.status_code == 200
        response_body = answer.json()
        assert set(response_body) == {"success", "message", "job_id", "document_id", "processed_at"}
        assert (response_body["success"], response_body["job_id"], response_body["document_id"]) == (
            True,
            job_id,
            document_id,
        )
        assert abs((parse_utc(response_body["processed_at"]) - host_now()).total_seconds()) < 60
        message = publisher.sent.pop()
        assert (message.actor_name, message.kwargs["parse_job_id"]) == ("ingest_003", "pjb-1")
        stored = gateway.store.read(str(message.kwargs["result_path"]))
        assert decode_pages(stored).markdown == "# Policy"


def test_body_without_job_id_only_triggers_provider_poll(gateway: Gateway, publisher: RecordingPublisher) -> None:
    job_id = str(create_job(host_now()).job_id)
    for body in (b'{"status": "completed", "result": {"md": "# Forged?"}}', b'{"status": "failed", "error": "x"}'):
        assert post(gateway, f"/webhook/llamaparse/{job_id}", body).json()["job_id"] == job_id
        message = publisher.sent.pop()
        expected = {"job_id": job_id, "body_sha256": sha256(body).hexdigest()}
        assert (message.actor_name, dict(message.kwargs)) == ("ingest_result", expected)
    assert not [path for path in gateway.files() if "003-" in path]


@pytest.mark.parametrize("route", ["/api/v1/webhooks/llamaparse", "/webhook/llamaparse/{job_id}"])
def test_invalid_signatures_are_rejected_and_logged(
    gateway: Gateway, publisher: RecordingPublisher, route: str
) -> None:
    """Always the same answer; which part was wrong is on our own record, without the body."""
    job_id = str(create_job(host_now()).job_id)
    path, body = route.format(job_id=job_id), parsed(job_id)
    right = signature_003(SECRET, body)
    answers = [
        httpx.post(f"{gateway.url}{path}", content=body, headers={"Authorization": "Bearer hidden"}),
        httpx.post(f"{gateway.url}{path}", content=body, headers=[("X-Webhook-Signature", right)] * 2),
        *(post(gateway, path, body, wrong) for wrong in ("", right.upper(), f"sha256={right}", "0" * 64)),
        post(gateway, path, body + b" ", right),
        post(gateway, path, body, secret="another"),
    ]
    assert {answer.status_code for answer in answers} == {401}
    assert len({answer.json()["detail"] for answer in answers}) == 1
    assert publisher.sent == []
    report = rejected(gateway, len(answers))
    assert report["counts"] == {
        "signature_doubled": 1,
        "signature_malformed": 3,
        "signature_missing": 1,
        "signature_wrong": 3,
    }
    first = report["items"][-1]
    assert (first["route"], first["reason"]) == (route, "signature_missing")
    # Not a byte of it was read.
    assert (first["body_sha256"], first["body_bytes"]) == (None, None)
    last = report["items"][0]
    assert (last["body_sha256"], last["body_bytes"]) == (sha256(body).hexdigest(), len(body))
    assert ["authorization", "********"] in first["headers"]
    assert "# Policy" not in json.dumps(report)


def test_signed_invalid_event_is_rejected_and_logged(gateway: Gateway, publisher: RecordingPublisher) -> None:
    job = create_job(host_now())
    job_id, other = str(job.job_id), str(uuid4())
    here = f"/webhook/llamaparse/{job_id}"
    cases = [
        (here, parsed(other), "job_mismatch"),
        (here, parsed(job_id, document_id=other), "document_mismatch"),
        (here, parsed(job_id).replace(b"# Policy", b"# Forged"), "digest_mismatch"),
        (here, b"[]", "malformed_event"),
        (here, b'{"result": [' + b"{}," * 10_000 + b"{}]}", "malformed_event"),
        ("/api/v1/webhooks/llamaparse", parsed(other), "unknown_job"),
        ("/api/v1/webhooks/llamaparse", b"{}", "job_missing"),
    ]
    answers = [post(gateway, path, body) for path, body, _ in cases]
    # Which part was wrong is on our own record only.
    assert {answer.status_code for answer in answers} == {422}
    assert {answer.json()["type"] for answer in answers} == {"/problems/event_refused"}
    assert len({answer.json()["detail"] for answer in answers}) == 1
    assert post(gateway, "/webhook/llamaparse/no-uuid", b"{}").status_code == 404
    assert publisher.sent == []
    assert rejected(gateway, len(cases) + 1)["counts"] == dict(Counter(reason for *_, reason in cases)) | {
        "not_found": 1
    }


def test_the_last_thousand_are_kept_and_all_are_counted(gateway: Gateway) -> None:
    for part in range(3):
        one = [Rejection(host_now(), "/r", f"reason_{part}", payload={"number": number}) for number in range(400)]
        record_rejections(one, {"dropped": 5})
    assert RejectedWebhook.select().count() == 1000
    assert [row.payload["number"] for row in latest_rejections(2)] == [399, 398]
    assert count_rejections() == {"dropped": 15, "reason_0": 400, "reason_1": 400, "reason_2": 400}
    report = gateway.client(TokenScope.ADMIN).get("/v1/webhooks/rejected?limit=3").json()
    assert len(report["items"]) == 3
    assert gateway.client(TokenScope.READ).get("/v1/webhooks/rejected").status_code == 403
    assert gateway.client(TokenScope.ADMIN).get("/v1/webhooks/rejected?limit=1001").status_code == 400


def test_rejection_flood_evicts_only_its_own_reason(gateway: Gateway) -> None:
    record_rejections([Rejection(host_now(), "/r", "no_such_parse", payload={"provider_job_id": "pjb-1"})])
    for _ in range(3):
        record_rejections([Rejection(host_now(), "/r", "signature_wrong")] * 500)
    items = gateway.client(TokenScope.ADMIN).get("/v1/webhooks/rejected?limit=1000").json()["items"]
    assert Counter(item["reason"] for item in items) == {"signature_wrong": 999, "no_such_parse": 1}
    assert items[-1]["said"] == {"provider_job_id": "pjb-1"}


def test_rejection_log_truncates_headers(gateway: Gateway) -> None:
    """A flood costs no more than four kilobytes for each."""
    headers = {f"X-{number}": "x" * 400 for number in range(30)}
    assert gateway.post_event(str(uuid4()), signature="forged", headers=headers).status_code == 401
    (item,) = rejected(gateway, 1)["items"]
    assert 3000 < sum(len(name) + len(value) for name, value in item["headers"]) <= MAX_HEADER_CHARACTERS


def test_result_for_finished_job_is_not_stored(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """The message is still sent, so that the provider's charge is fetched."""
    job = create_job(host_now())
    end(job, JobState.RECEIVED, JobState.CANCELLED)
    assert post(gateway, "/api/v1/webhooks/llamaparse", parsed(str(job.job_id))).status_code == 200
    (message,) = publisher.sent
    assert (message.actor_name, "result_path" in message.kwargs) == ("ingest_003", False)
    assert gateway.files() == set()


def test_all_events_are_rejected_without_003_secret(tmp_path: Path, publisher: RecordingPublisher) -> None:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path, publisher=lambda _: publisher) as gateway:
        job_id = str(create_job(host_now()).job_id)
        answers = [post(gateway, f"/webhook/llamaparse/{job_id}", b"{}", secret=secret) for secret in ("", SECRET)]
        assert [answer.status_code for answer in answers] == [401, 401]
        assert rejected(gateway, 2)["items"][0]["body_bytes"] is None, "not a byte was read"
    assert publisher.sent == []
