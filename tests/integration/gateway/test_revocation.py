"""A token that is revoked or expires during a request body creates no job and stores nothing."""

import asyncio
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
from falcon.testing import create_asgi_req

from gateway.dependencies import host_now
from gateway.http.middleware import recheck_token
from models.admin.tokens import TokenScope, create_token, revoke_token
from models.service_tables import Token
from models.storage.store import Store
from models.tables import Document, Job, UploadFile
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, RawConnection, running_gateway

FILE = {"file": ("a.txt", b"A text. " * 20_000)}
URL = "https://example.org/a.pdf"
LLAMACLOUD = {"tier": "fast", "version": "latest"}
BODIES: dict[str, tuple[str, str, dict[str, Any]]] = {
    "document": ("POST", "/v1/documents", {"files": FILE}),
    "document by URL": ("POST", "/v1/documents", {"json": {"source_url": URL}}),
    "batch": ("POST", "/v1/batches", {"json": {"documents": [URL]}}),
    "quote": ("POST", "/v1/quote", {"files": FILE}),
    "quote of pages": ("POST", "/v1/quote", {"json": {"pages": 3}}),
    "LlamaCloud's order": ("POST", "/api/v2/parse", {"json": LLAMACLOUD | {"source_url": URL}}),
    "LlamaCloud's upload": (
        "POST",
        "/api/v2/parse/upload",
        {"files": FILE, "data": {"configuration": '{"tier": "fast", "version": "latest"}'}},
    ),
    "LlamaCloud's file": ("POST", "/api/v1/beta/files", {"files": FILE, "data": {"purpose": "parse"}}),
    "mode": ("PUT", "/v1/mode", {"json": {"mode": "mock"}}),
}


@pytest.fixture
def gateway(tmp_path: Path) -> Iterator[Gateway]:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        yield gateway


def revoke() -> None:
    revoke_token("leaving", host_now())


def expire() -> None:
    Token.update(expires_at=host_now() - timedelta(seconds=1)).where(Token.name == "leaving").execute()


def sent_slowly(gateway: Gateway, body: str, meanwhile: Callable[[], None]) -> int:
    """The status of a request with a new token, once `meanwhile` was done between two halves of its body."""
    token = create_token("leaving", TokenScope.ADMIN, now=host_now())
    method, path, request_args = BODIES[body]
    request = httpx.Request(method, gateway.url + path, **request_args)
    content = request.read()
    head = f"""{method} {path} HTTP/1.1
        Host: parsegate
        Authorization: Bearer {token}
        Content-Type: {request.headers["content-type"]}
        Content-Length: {len(content)}
        Expect: 100-continue"""
    with RawConnection(gateway.address) as connection:
        connection.send("\n".join(line.strip() for line in head.splitlines()))
        assert connection.answer()[0] == 100, "the token was looked at, and let the body come"
        connection.socket.sendall(content[: len(content) // 2])
        meanwhile()
        connection.socket.sendall(content[len(content) // 2 :])
        return connection.answer()[0]


@pytest.mark.parametrize("body", BODIES)
def test_token_revoked_during_body_has_no_effect(gateway: Gateway, body: str) -> None:
    assert sent_slowly(gateway, body, revoke) == 401
    assert [table.select().count() for table in (Document, Job, UploadFile)] == [0, 0, 0]
    assert gateway.files() == set()


@pytest.mark.parametrize("body", BODIES)
def test_valid_token_is_accepted_for_slow_body(gateway: Gateway, body: str) -> None:
    assert sent_slowly(gateway, body, lambda: None) in {200, 202}


def test_token_expiring_during_body_creates_no_job(gateway: Gateway) -> None:
    assert sent_slowly(gateway, "document", expire) == 401
    assert (Job.select().count(), gateway.files()) == (0, set())


def test_recheck_without_prior_authentication_is_a_programming_error() -> None:
    with pytest.raises(AttributeError, match="look_again"):
        asyncio.run(recheck_token(create_asgi_req()))


class RevokingStore(Store):
    """A store that revokes the token while it copies a file."""

    def link(self, source: str, target: str) -> None:
        revoke()
        super().link(source, target)


def test_token_revoked_during_file_copy_creates_no_job(tmp_path: Path) -> None:
    store = RevokingStore(str(tmp_path / "store"))
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", store=store) as gateway:
        headers = {"Authorization": f"Bearer {create_token('leaving', TokenScope.SUBMIT, now=host_now())}"}
        with httpx.Client(base_url=gateway.url, headers=headers) as http:
            file = http.post("/api/v1/beta/files", files=FILE, data={"purpose": "parse"}).raise_for_status().json()
            kept = gateway.files()
            assert http.post("/api/v2/parse", json=LLAMACLOUD | {"file_id": file["id"]}).status_code == 401
        assert (Job.select().count(), gateway.files()) == (0, kept)
