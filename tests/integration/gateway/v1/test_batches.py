"""``/v1/batches``: validation, responses and access control."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import httpx
import pytest

from domain.money.budgets import GLOBAL_DAY
from models.admin.tokens import TokenScope
from models.tables import Batch, Document, Job
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, running_gateway
from tests.support.money import limit
from tests.support.system.raw_server import RawServer

URLS = ["https://example.org/a.pdf", "https://example.org/b.pdf"]


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def posted(gateway: Gateway, body: Any, **headers: str) -> httpx.Response:
    return gateway.client(TokenScope.SUBMIT).post("/v1/batches", json=body, headers=headers)


def test_batch_creates_one_job_per_document(gateway: Gateway) -> None:
    named = str(uuid4())
    body = {
        "documents": [URLS[0], {"source_url": URLS[1], "document_id": named, "tier": "agentic", "tags": ["own"]}],
        "tier": "fast",
        "tags": ["together"],
        "priority": 7,
        "callback_url": "https://example.org/hook",
    }
    answer = posted(gateway, body)
    response_body = answer.raise_for_status().json()
    assert answer.status_code == 202
    assert answer.headers["location"] == f"/v1/batches/{response_body['batch_id']}"
    assert [item["document_id"] for item in response_body["items"]][1] == named
    first, second = (Job.get_by_id(UUID(item["job_id"])) for item in response_body["items"])
    assert (first.tier, first.tags, first.priority, first.callback_url) == ("fast", ["together"], 7, None)
    assert (second.tier, second.tags, second.priority) == ("agentic", ["own"], 7)
    assert str(first.correlation_id) == response_body["correlation_id"] == str(second.correlation_id)
    shown = gateway.client(TokenScope.READ).get(answer.headers["location"]).json()
    assert shown == {name: value for name, value in response_body.items() if name != "items"}
    assert (shown["state"], shown["documents"], shown["ended"], shown["states"]) == ("running", 2, 0, {"received": 2})
    assert (shown["quote"]["documents"], shown["quote"]["fits"], shown["settled"]) == (0, None, False)
    listed = gateway.http.get(shown["jobs"]).raise_for_status().json()["items"]
    assert {item["job_id"] for item in listed} == {item["job_id"] for item in response_body["items"]}
    assert {item["batch_id"] for item in listed} == {response_body["batch_id"]}


@pytest.mark.parametrize(
    ("body", "status", "named"),
    [
        ({"documents": []}, 422, "1000"),
        ({"documents": [URLS[0]] * 1001}, 422, "1000"),
        ({"documents": "https://example.org"}, 422, "1000"),
        ({"documents": URLS, "colour": 1}, 422, "'colour'"),
        ({"documents": URLS, "batch_id": "x"}, 422, "batch_id"),
        ({"documents": [URLS[0], {}]}, 422, "documents[1]"),
        ({"documents": [URLS[0], 7]}, 422, "documents[1]"),
        ({"documents": [{"source_url": URLS[0], "tier": "gold"}]}, 422, "documents[0]"),
        ({"documents": [{"source_url": URLS[0], "tenant": "other"}]}, 403, "/problems/foreign_tenant"),
        ({"documents": URLS, "mode": "real"}, 403, "/problems/mode_not_allowed"),
        ({"documents": URLS, "options": {"agentic_options": {"custom_prompt": "p" * 70_000}}}, 422, "65,536"),
        ({"documents": URLS, "options": {"page_ranges": {"target_pages": "1," * 2048 + "9"}}}, 422, "4,096"),
        ([], 422, "object"),
    ],
)
def test_invalid_batch_creates_nothing(gateway: Gateway, body: Any, status: int, named: str) -> None:
    answer = posted(gateway, body)
    assert (answer.status_code, named in answer.json()["type"] + answer.json()["detail"]) == (status, True), answer.text
    assert (Batch.select().count(), Document.select().count()) == (0, 0)


def test_a_private_url_rejects_the_whole_batch(gateway: Gateway, decoy: RawServer) -> None:
    source = posted(gateway, {"documents": [URLS[0], decoy.url]})
    callback = posted(gateway, {"documents": URLS, "callback_url": decoy.url})
    assert (source.status_code, callback.status_code) == (422, 422)
    assert "documents[1]" in source.text
    assert (Batch.select().count(), Document.select().count()) == (0, 0)


def test_the_same_key_is_the_same_batch(gateway: Gateway) -> None:
    client = gateway.client(TokenScope.SUBMIT)
    first, again = (
        client.post("/v1/batches", json={"documents": URLS}, headers={"Idempotency-Key": "k"}).json() for _ in "ab"
    )
    assert first["items"] == again["items"]
    other = client.post("/v1/batches", json={"documents": URLS[:1]}, headers={"Idempotency-Key": "k"})
    assert (other.status_code, other.json()["type"]) == (422, "/problems/idempotency_key_reused")
    by_id = client.post("/v1/batches", json={"documents": URLS[:1], "batch_id": first["batch_id"]})
    assert (by_id.status_code, by_id.json()["type"]) == (409, "/problems/order_conflict")
    assert Job.select().count() == 2


def test_idempotency_key_is_bound_to_its_first_batch(gateway: Gateway) -> None:
    client, named = gateway.client(TokenScope.SUBMIT), str(uuid4())
    key = {"Idempotency-Key": "k"}
    first, again = (client.post("/v1/batches", json={"documents": URLS, "batch_id": named}, headers=key) for _ in "ab")
    assert first.json()["items"] == again.raise_for_status().json()["items"]
    for other in ({"documents": URLS, "batch_id": str(uuid4())}, {"documents": URLS}):
        answer = client.post("/v1/batches", json=other, headers=key)
        assert (answer.status_code, answer.json()["type"]) == (422, "/problems/idempotency_key_reused")
    alone = client.post("/v1/documents", json={"source_url": URLS[0]}, headers=key)
    assert (alone.status_code, alone.json()["type"]) == (422, "/problems/idempotency_key_reused")
    assert Job.select().count() == 2


def test_batch_is_private_to_its_tenant(gateway: Gateway) -> None:
    batch_id = posted(gateway, {"documents": URLS}).json()["batch_id"]
    path = f"/v1/batches/{batch_id}"
    assert gateway.client(TokenScope.READ).post("/v1/batches", json={"documents": URLS}).status_code == 403
    assert gateway.client(TokenScope.READ).post(f"{path}/cancel").status_code == 403
    for method, rest in (("GET", ""), ("POST", "/cancel")):
        assert gateway.client(TokenScope.SUBMIT, "other").request(method, path + rest).status_code == 404
    assert gateway.client(TokenScope.ADMIN, "other").get(path).status_code == 200
    cancelled = gateway.client(TokenScope.SUBMIT).post(f"{path}/cancel").raise_for_status().json()
    assert (cancelled["state"], cancelled["ended"], cancelled["states"]) == ("completed", 2, {"cancelled": 2})
    assert gateway.http.post(f"{path}/cancel").json()["states"] == {"cancelled": 2}


def test_batch_quote_uses_daily_budget(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 10)
    response_body = posted(gateway, {"documents": URLS}).json()
    Job.update(estimate=6000, pages=2).execute()
    quote = gateway.http.get(f"/v1/batches/{response_body['batch_id']}").json()["quote"]
    assert (quote["documents"], quote["pages"], quote["credits"], quote["fits"]) == (2, 4, 12, False)
    assert quote["starts_at"] not in (None, "never")
    assert {"6", "4", "daily"} <= set(quote["reason"].split()), "names the cost, the remainder and the budget"


@pytest.mark.parametrize(
    ("columns", "is_upper_bound"),
    [
        ({}, True),
        ({"estimate": None}, False),
        ({"pages_guessed": True}, False),
        ({"split": True}, False),
        ({"options": {"processing_options": {"new_paid_feature": True}}}, False),
    ],
)
def test_batch_quote_says_whether_the_batch_can_cost_more(gateway, columns, is_upper_bound):
    batch_id = posted(gateway, {"documents": URLS}).json()["batch_id"]
    Job.update(**{"estimate": 6000, "pages": 2, **columns}).execute()
    assert gateway.http.get(f"/v1/batches/{batch_id}").json()["quote"]["is_upper_bound"] is is_upper_bound


def test_batch_is_rejected_when_shared_options_expand_past_size_limit(gateway: Gateway) -> None:
    body = {"documents": URLS * 200, "options": {"agentic_options": {"custom_prompt": "p" * 30_000}}}
    answer = posted(gateway, body)
    assert (answer.status_code, answer.json()["type"]) == (422, "/problems/batch_too_large")
    assert Document.select().count() == 0
    assert posted(gateway, {**body, "documents": URLS}).status_code == 202
