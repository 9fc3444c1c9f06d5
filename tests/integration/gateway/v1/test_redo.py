"""Re-parsing mock results with the provider, per-job modes, and provider status in `/v1/mode`."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import httpx
import pytest

from domain.job.documents import ParsedPage
from domain.job.states import JobState
from domain.ratelimit.policy import CallOutcome, EndpointGroup, configured_limits
from gateway.dependencies import host_now
from models.admin import runtime_settings
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.jobs.records import get_job, history
from models.ratelimit.limiter import Granted, RateLimiter
from models.tables import Document, Job
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, complete, end, running_gateway, settings_of
from tests.support.money import defer

KEY = {"LLAMA_CLOUD_API_KEY": "llx-very-secret"}
PAGES = [ParsedPage(1, text="A note."), ParsedPage(2, text="More.")]


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@pytest.fixture
def gateway(tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", settings=settings_of(**KEY), publisher=lambda _: publisher) as made,
    ):
        yield made


def submit_document(gateway: Gateway, scope: TokenScope = TokenScope.SUBMIT, **fields: str) -> httpx.Response:
    return httpx.post(
        f"{gateway.url}/v1/documents",
        headers={"Authorization": f"Bearer {gateway.token(scope)}"},
        files={"file": ("note.txt", f"A note, {uuid4()}".encode())},
        data=fields,
    )


def mocked(gateway: Gateway, **fields: str) -> str:
    """A job whose result the local parser made."""
    job_id = str(submit_document(gateway, TokenScope.ADMIN, **fields).json()["job_id"])
    complete(gateway, job_id, PAGES)
    Job.update(pages=2).where(Job.job_id == UUID(job_id)).execute()
    return job_id


def redo(gateway: Gateway, scope: TokenScope = TokenScope.ADMIN, **fields: Any) -> httpx.Response:
    body = {"provenance": "mock", **fields}
    return httpx.post(f"{gateway.url}/v1/redo", headers={"Authorization": f"Bearer {gateway.token(scope)}"}, json=body)


@pytest.mark.parametrize(("options", "is_upper_bound"), [({}, False), ({"page_ranges": {"max_pages": 2}}, True)])
def test_a_redo_of_estimated_pages_can_cost_more_unless_they_are_limited(gateway, options, is_upper_bound):
    mocked(gateway)
    Job.update(pages_guessed=True, options=options).execute()
    assert redo(gateway, dry_run=True).json()["is_upper_bound"] is is_upper_bound


def test_a_dry_run_is_a_quote(gateway: Gateway, publisher: RecordingPublisher) -> None:
    for _ in range(3):
        mocked(gateway, tier="agentic")
    publisher.enqueued.clear()
    result = redo(gateway, dry_run=True)
    assert result.status_code == 200
    quote = result.json()
    assert [file["filename"] for file in quote.pop("files")] == ["note.txt"] * 3
    assert quote == {
        "documents": 3,
        "kept_local": 0,
        "more": False,
        "pages": 6,
        "pages_guessed": False,
        "credits": 60,
        "usd": 0.075,
        "is_upper_bound": True,
        "usd_per_credit": 0.00125,
        "rate_source": "pro",
        "rate_date": "2026-11-25",
        "fits": True,
    }
    assert Job.select().count() == 3
    assert publisher.enqueued == []


def test_redo_resubmits_each_mock_result_once(gateway: Gateway, publisher: RecordingPublisher) -> None:
    first, other = mocked(gateway), str(submit_document(gateway).json()["job_id"])
    publisher.enqueued.clear()
    result = redo(gateway)
    assert result.status_code == 202
    (made,) = result.json()["jobs"]
    assert (made["redoes"], made["state"]) == (first, "received")
    job = get_job(UUID(made["job_id"]))
    assert (job.mode, job.document_id, job.redoes) == ("real", get_job(UUID(first)).document_id, UUID(first))
    [step] = history(job.job_id)
    assert first in step.why
    assert [(message.actor_name, message.kwargs["job_id"]) for message in publisher.enqueued] == [
        ("check_budget", made["job_id"])
    ]
    assert redo(gateway).json()["documents"] == 0
    assert Job.select().count() == 3
    assert get_job(UUID(other)).redoes is None


def test_the_earlier_job_answers_with_the_real_result(gateway: Gateway) -> None:
    first = mocked(gateway)
    token = {"Authorization": f"Bearer {gateway.token(TokenScope.ADMIN)}"}
    url = f"{gateway.url}/v1/documents/{first}/result"
    before = httpx.get(url, headers=token)
    assert (before.text, before.headers["Parsegate-Provenance"]) == ("A note.\n\nMore.", "mock")
    again = redo(gateway).json()["jobs"][0]["job_id"]
    assert httpx.get(url, headers=token).text == before.text
    complete(gateway, again, [ParsedPage(1, text="The real note.")])
    Job.update(provenance="real").where(Job.job_id == UUID(again)).execute()
    after = httpx.get(url, headers=token)
    assert (after.text, after.headers["Parsegate-Provenance"]) == ("The real note.", "real")
    assert after.headers["ETag"] != before.headers["ETag"]
    shown = httpx.get(f"{gateway.url}/v1/documents/{again}", headers=token).json()
    assert (shown["redoes"], shown["mode"]) == (first, "real")


def test_redo_skips_deleted_documents(gateway: Gateway) -> None:
    job_id = mocked(gateway)
    document_id = get_job(UUID(job_id)).document_id
    Document.update(deleted_at=host_now()).where(Document.document_id == document_id).execute()
    assert redo(gateway).json()["documents"] == 0


def test_a_redo_that_failed_can_be_repeated(gateway: Gateway) -> None:
    mocked(gateway)
    again = UUID(redo(gateway).json()["jobs"][0]["job_id"])
    end(get_job(again), JobState.RECEIVED, JobState.REJECTED)
    assert redo(gateway).json()["jobs"][0]["job_id"] != str(again)
    assert redo(gateway).json()["documents"] == 0


def test_pages_that_were_asked_for_are_quoted_as_they_were_priced(gateway: Gateway) -> None:
    """`pages` already reflects the submission's page ranges."""
    mocked(gateway, tier="fast", options='{"page_ranges": {"target_pages": "5,10"}}')
    other = mocked(gateway)
    Job.update(tier="gone").where(Job.job_id == UUID(other)).execute()
    result = redo(gateway, dry_run=True).json()
    assert (result["documents"], result["pages"], result["credits"]) == (2, 2, 2)


@pytest.mark.parametrize("body", [{"provenance": "real"}, {"dry_run": 1}, {"more": True}, {"provenance": None}])
def test_a_malformed_redo_is_refused(gateway: Gateway, body: dict[str, Any]) -> None:
    answer = redo(gateway, **body)
    assert (answer.status_code, answer.json()["type"]) == (422, "/problems/order_refused")


def test_redo_requires_api_key(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        assert "LLAMA_CLOUD_API_KEY" in redo(gateway).json()["detail"]


def test_only_admins_can_set_another_mode_than_local(gateway: Gateway) -> None:
    refused = submit_document(gateway, mode="real")
    assert (refused.status_code, refused.json()["type"]) == (403, "/problems/mode_not_allowed")
    answer = submit_document(gateway, mode="mock")
    assert answer.status_code == 202
    assert get_job(UUID(answer.json()["job_id"])).mode == "mock"
    assert submit_document(gateway, TokenScope.ADMIN, mode="fast").status_code == 422


def test_real_mode_submission_requires_api_key(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        answer = submit_document(gateway, TokenScope.ADMIN, mode="real")
        assert (answer.status_code, answer.json()["type"]) == (422, "/problems/setting_missing")
        assert Job.select().count() == 0


def test_mode_reports_open_circuits_and_switching_resets_them(gateway: Gateway) -> None:
    admin = httpx.Client(base_url=gateway.url, headers={"Authorization": f"Bearer {gateway.token(TokenScope.ADMIN)}"})
    with admin:
        assert {endpoint["state"] for endpoint in admin.get("/v1/mode").json()["endpoints"]} == {"closed"}
        limiter = RateLimiter(configured_limits(settings_of(**KEY)), server_now)
        permit = limiter.acquire(EndpointGroup.CREATE, uuid4())
        assert isinstance(permit, Granted)
        limiter.finish(permit.permit_id, CallOutcome.REFUSED, error="the provider answered 401: no", key_id="old")
        runtime_settings.mark_exhausted(host_now() + timedelta(hours=1), "402", now=host_now())
        job = get_job(UUID(str(submit_document(gateway).json()["job_id"])))
        defer(job, host_now() + timedelta(hours=1))
        result = admin.get("/v1/mode").json()
        assert {endpoint["state"] for endpoint in result["endpoints"]} == {"open"}
        assert result["endpoints"][0]["why"] == "the provider answered 401: no"
        assert result["out_of_credits_until"] is not None
        limits = admin.get("/v1/limits").json()["limits"]
        assert "the provider answered 401: no" in limits[0]["explanation"]
        result = admin.put("/v1/mode", json={"mode": "real"}).json()
        assert {endpoint["state"] for endpoint in result["endpoints"]} == {"closed"}
        assert result["out_of_credits_until"] is None
    woken = get_job(job.job_id)
    assert woken.state == JobState.DEFERRED
    assert (woken.due_at or host_now()) <= host_now()
