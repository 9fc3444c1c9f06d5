"""Security headers, per-token limits, trusted proxies and user-bound tokens."""

import asyncio
import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any
from uuid import uuid4
from zoneinfo import ZoneInfo

import falcon.asgi
import httpx
import pytest
from falcon.testing import create_asgi_req as request

from domain.errors import BadSetting
from domain.money.budgets import parse_budget_key
from domain.settings import Mode, Rate, read_settings
from gateway.dependencies import Dependencies, host_now
from gateway.http.auth import TokenRateLimiter
from gateway.http.problems import Problem
from gateway.openapi.document import document
from gateway.v1.admin.metrics import Metrics
from models.admin.gauges import Gauges, read_gauges
from models.admin.tokens import Bearer, TokenScope, create_token
from models.jobs.records import get_job
from models.storage.store import Store
from models.tables import Document
from tests.support.database import state_of
from tests.support.gateway_harness import (
    Gateway,
    RecordingPublisher,
    running_gateway,
    settings_of,
    uuid_of,
    worker_threads,
)
from tests.support.money import limit
from tests.support.system.processes import Program

Start = Callable[..., Program]
HEADERS = {
    "x-content-type-options": "nosniff",
    "content-security-policy": "default-src 'none'; frame-ancestors 'none'",
    "x-frame-options": "DENY",
    "referrer-policy": "no-referrer",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}


@pytest.fixture
def gateway(tmp_path: Path) -> Iterator[Gateway]:
    settings = settings_of(PARSEGATE_TOKEN_RATE="3/1000")
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", settings=settings, monotonic=lambda: 1500.0) as running,
    ):
        yield running


def test_every_response_has_security_headers(gateway: Gateway) -> None:
    for path, status in (("/healthz", 200), ("/v1/documents", 401), ("/nowhere", 404)):
        answer = httpx.get(gateway.url + path)
        assert answer.status_code == status
        assert {name: answer.headers.get(name) for name in HEADERS} == HEADERS
        assert "server" not in answer.headers


def test_large_json_is_parsed_off_the_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Parsing 2 MB takes a second, which would stall every other request."""
    decode, lengths = json.JSONDecoder.decode, {"in the loop": [0], "beside it": [0]}

    def decoded(decoder: json.JSONDecoder, text: str) -> object:
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            lengths["beside it"].append(len(text))
        else:
            lengths["in the loop"].append(len(text))
        return decode(decoder, text)

    monkeypatch.setattr(json.JSONDecoder, "decode", decoded)
    long, file = json.dumps({"odd": "a" * 10_000}), {"file": ("a.txt", b"text")}
    paths = ["/v1/quote", "/v1/documents", "/v1/batches", "/api/v2/parse", "/api/v1/beta/files/query"]
    forms = {"/v1/quote": "options", "/v1/documents": "options", "/api/v2/parse/upload": "configuration"}
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        http = gateway.client()
        for path in paths:
            http.post(path, content=long, headers={"Content-Type": "application/json"})
        for path, name in forms.items():
            assert http.post(path, files=file, data={name: long}).status_code == 422
    assert max(lengths["in the loop"]) < 5000
    assert lengths["beside it"].count(len(long)) == len(paths) + len(forms)


def test_large_request_times_out_waiting_behind_same_token(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The wait is bounded because the body stays in memory."""
    monkeypatch.setattr("gateway.dependencies.PARSE_WAIT_S", 0.01)
    settings, asked = settings_of(), request()
    asked.context.bearer = Bearer(uuid4(), "one", TokenScope.READ, "default")

    async def ask(gateway: Dependencies) -> int:
        await gateway.reading.acquire(str(asked.context.bearer.token_id))
        with pytest.raises(Problem) as refusal:
            await gateway.read(asked, 10_000, lambda: 1)
        assert (refusal.value.status_code, refusal.value.reason) == (503, "reading_busy")
        asked.context.bearer = Bearer(uuid4(), "another", TokenScope.READ, "default")
        return await gateway.read(asked, 10_000, lambda: 2)

    with worker_threads() as pool:
        store = Store(str(tmp_path))
        assert asyncio.run(ask(Dependencies(settings, RecordingPublisher(), store, host_now, Mode.REAL, pool))) == 2


def test_overlapping_metrics_requests_share_one_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The endpoint needs no token, so it must not be able to exhaust the thread pool."""
    calls = list[datetime]()

    def read(now: datetime, zone: ZoneInfo) -> Gauges:
        calls.append(now)
        return read_gauges(now, zone)

    monkeypatch.setattr("gateway.v1.admin.metrics.read_gauges", read)

    async def ask(metrics: Metrics) -> bytes:
        answer = falcon.asgi.Response()
        await metrics.on_get(request(), answer)
        assert answer.data is not None
        return answer.data

    async def ask_twenty(metrics: Metrics) -> list[bytes]:
        return await asyncio.gather(*(ask(metrics) for _ in range(20)))

    with state_of("sqlite", tmp_path), worker_threads() as pool:
        settings = settings_of()
        dependencies = Dependencies(
            settings, RecordingPublisher(), Store(str(tmp_path)), host_now, settings.effective_mode, pool
        )
        metrics = Metrics(dependencies)
        for round_ in (1, 2):
            answers = asyncio.run(ask_twenty(metrics))
            assert (len(set(answers)), len(calls)) == (1, round_)


def test_rate_limit_is_per_token(gateway: Gateway) -> None:
    busy, other = gateway.token(TokenScope.READ), gateway.token(TokenScope.READ)

    def asked(token: str) -> httpx.Response:
        return httpx.get(f"{gateway.url}/v1/documents", headers={"Authorization": f"Bearer {token}"})

    assert [asked(busy).status_code for _ in range(4)] == [200, 200, 200, 429]
    refused = asked(busy)
    assert (refused.json()["type"], refused.headers["retry-after"]) == ("/problems/too_many_requests", "500")
    assert {"3", "1000"} <= set(refused.json()["detail"].split())
    assert asked(other).status_code == 200


def test_rate_limit_resets_in_next_window() -> None:
    now = [9.5]
    rates = TokenRateLimiter((Rate(2, 10), Rate(3, 60)), lambda: now[0])
    token_id = uuid4()
    assert [rates.count_request(token_id) for _ in range(3)] == [0.0, 0.0, 0.5]
    now[0] = 10.0
    assert rates.count_request(token_id) == 50.0, "the longer window counts the refused one too"
    now[0] = 60.0
    assert rates.count_request(token_id) == 0.0


@pytest.mark.parametrize(("options", "scheme"), [((), "http"), (("--proxy-headers", "127.0.0.1"), "https")])
@pytest.mark.slow
def test_forwarded_headers_are_used_only_from_trusted_proxies(
    start_program: Start, tmp_path: Path, options: tuple[str, ...], scheme: str
) -> None:
    up = start_program("up", "--port", "0", *options)
    url = up.ready_url()
    token = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
    with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}) as http:
        file = http.post("/api/v1/beta/files", files={"file": ("a.txt", b"a")}, data={"purpose": "parse"}).json()
        link = http.get(f"/api/v1/beta/files/{file['id']}/content", headers={"X-Forwarded-Proto": "https"}).json()
    assert link["url"].startswith(f"{scheme}://")


def test_trusted_proxy_must_be_an_ip_address() -> None:
    with pytest.raises(BadSetting, match="PARSEGATE_TRUSTED_PROXIES"):
        read_settings({"PARSEGATE_TRUSTED_PROXIES": "proxy.example.org"}, None)


def test_user_bound_token_submits_only_for_its_user(tmp_path: Path) -> None:
    user, other = uuid4(), uuid4()
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        token = create_token("bound", TokenScope.SUBMIT, now=host_now(), user_id=user)
        headers = {"Authorization": f"Bearer {token}"}
        submission = {"source_url": "https://example.org/a.pdf"}
        for fields in ({}, {"user_id": str(user)}):
            made = httpx.post(
                f"{gateway.url}/v1/documents", json=submission | fields, headers=headers
            ).raise_for_status()
            job = httpx.get(gateway.url + made.headers["location"], headers=headers).json()
            assert job["user_id"] == str(user)
        refused = httpx.post(f"{gateway.url}/v1/documents", json=submission | {"user_id": str(other)}, headers=headers)
        assert (refused.status_code, refused.json()["type"]) == (403, "/problems/foreign_user")
        batch = {"documents": [submission["source_url"], submission | {"user_id": str(other)}]}
        assert httpx.post(f"{gateway.url}/v1/batches", json=batch, headers=headers).status_code == 403
        file = httpx.post(
            f"{gateway.url}/api/v1/beta/files",
            files={"file": ("a.txt", b"a")},
            data={"purpose": "parse"},
            headers=headers,
        ).json()
        asked = {"tier": "fast", "version": "latest", "file_id": file["id"]}
        made = httpx.post(f"{gateway.url}/api/v2/parse", json=asked, headers=headers).raise_for_status()
        assert Document.get(Document.document_id == get_job(uuid_of(made.json()["id"])).document_id).user_id == user


def test_user_bound_admin_token_cannot_modify_other_users_data(tmp_path: Path) -> None:
    user, other = uuid4(), uuid4()
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        bound = create_token("bound", TokenScope.ADMIN, now=host_now(), user_id=user)
        free = create_token("free", TokenScope.SUBMIT, now=host_now())

        def asked(token: str, method: str, path: str, said: object = None) -> httpx.Response:
            headers = {"Authorization": f"Bearer {token}"}
            return httpx.request(method, gateway.url + path, json=said, headers=headers)

        submission = {"source_url": "https://example.org/a.pdf", "user_id": str(other)}
        job = asked(free, "POST", "/v1/documents", submission).raise_for_status().json()["job_id"]
        batch = asked(free, "POST", "/v1/batches", {"documents": [submission]}).raise_for_status().json()["batch_id"]
        paths = [
            *(("POST", f"/v1/documents/{job}/{rest}") for rest in ("cancel", "retry")),
            *(("DELETE", f"/v1/documents/{job}"), ("POST", f"/v1/batches/{batch}/cancel")),
            ("POST", f"/api/v2/parse/{job}/cancel"),
        ]
        assert [asked(bound, *path).status_code for path in paths] == [403] * len(paths)
        assert asked(bound, "GET", f"/v1/documents/{job}").json()["state"] == "received", "it is seen all the same"
        assert asked(free, "POST", f"/v1/batches/{batch}/cancel").status_code == 200
        asked(free, "POST", f"/v1/documents/{job}/cancel").raise_for_status()
        assert asked(bound, "DELETE", f"/api/v2/parse/{job}").status_code == 403
        uploaded = {
            token: httpx.post(
                f"{gateway.url}/api/v1/beta/files",
                files={"file": ("a.txt", b"a")},
                data={"purpose": "parse"},
                headers={"Authorization": f"Bearer {token}"},
            ).json()["id"]
            for token in (bound, free)
        }
        removed = [asked(bound, "DELETE", f"/api/v1/beta/files/{uploaded[token]}") for token in (free, bound)]
        assert [answer.status_code for answer in removed] == [403, 204]
        limit(parse_budget_key(f"user:{user}/day"), 5)
        limit(parse_budget_key(f"user:{other}/day"), 5)
        reader = create_token("reader", TokenScope.READ, now=host_now(), user_id=user)
        shown = [one["budget"] for one in asked(reader, "GET", "/v1/budget").json()["budgets"]]
        assert (f"user:{user}/day" in shown, f"user:{other}/day" in shown) == (True, False)


def test_tokens_are_accepted_beyond_cache_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only so many are remembered; the others are looked up again."""
    monkeypatch.setattr("gateway.http.auth.CACHE_SIZE", 2)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        tokens = [gateway.token(TokenScope.READ) for _ in range(4)]
        for token in (*tokens, *tokens):
            headers = {"Authorization": f"Bearer {token}"}
            assert gateway.http.get("/v1/mode", headers=headers).status_code == 200


def test_openapi_document_is_generated_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    written = list[object]()

    def write(table: Any) -> Any:
        written.append(table)
        return document(table)

    monkeypatch.setattr("gateway.openapi.resource.document", write)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway, ThreadPoolExecutor(4) as pool:
        answers = list(pool.map(gateway.http.get, ["/openapi.json"] * 4))
    assert (len({answer.content for answer in answers}), len(written)) == (1, 1)
    assert answers[0].json()["openapi"].startswith("3.1")
