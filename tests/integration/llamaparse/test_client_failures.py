"""When the provider or a proxy fails, each call raises the right error and sends nothing twice."""

import gzip
import json
import time
import tracemalloc

import httpx
import pytest

from domain.errors import (
    CredentialRefused,
    InvalidResponse,
    ParsegateError,
    ProviderBusy,
    ProviderRejected,
    ProviderResponseLost,
    ProviderUnavailable,
)
from llamaparse.client import LlamaParseClient
from parsegate.egress.transport import DeadlineTransport
from tests.support.provider.client_calls import (
    FREE,
    JOB,
    KEY,
    PAID,
    REQUEST,
    Ask,
    assert_secret_free,
    connect,
    error_of,
    every_call,
    every_typed_call,
)
from tests.support.system.raw_server import Conversation, RawServer, Script, answering, reply

HTML = b"<html><h1>Bad gateway</h1></html>"
MAX_ELAPSED_S = 2.0


def reset_after_the_request(conversation: Conversation) -> None:
    conversation.read()
    conversation.reset()


def close_after_the_request(conversation: Conversation) -> None:
    conversation.read()


def close_at_once(conversation: Conversation) -> None:
    """Close without reading the request. The client cannot know that it was not read."""


def send_truncated_body(conversation: Conversation) -> None:
    conversation.read()
    conversation.send(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 999\r\n\r\n" + b"{}")


def end_a_chunk_early(conversation: Conversation) -> None:
    conversation.read()
    conversation.send(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nff\r\n{}")


def send_non_http_response(conversation: Conversation) -> None:
    conversation.read()
    conversation.send(b"SSH-2.0-OpenSSH_9.2\r\n\r\n")


@pytest.mark.parametrize(
    "script",
    [
        reset_after_the_request,
        close_after_the_request,
        close_at_once,
        send_truncated_body,
        end_a_chunk_early,
        send_non_http_response,
    ],
)
@every_call
def test_lost_response_is_in_doubt_only_for_billable_calls(ask: Ask, paid: bool, script: Script) -> None:
    assert type(error_of(ask, script)) is (ProviderResponseLost if paid else ProviderUnavailable)


def drip_headers(conversation: Conversation) -> None:
    conversation.read()
    conversation.drip(reply(200, JOB, headers={"X-Slow": "y" * 500}))


def drip_body(conversation: Conversation) -> None:
    conversation.read()
    conversation.send(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n")
    conversation.drip(b" " * 500)


@pytest.mark.tier("full")  # runs in real time
@pytest.mark.parametrize("script", [drip_headers, drip_body, Conversation.hang])
@every_call
def test_the_deadline_ends_every_call(ask: Ask, paid: bool, script: Script) -> None:
    start = time.monotonic()
    error = error_of(ask, script, deadline_s=0.3)
    assert 0.25 < time.monotonic() - start < MAX_ELAPSED_S
    assert type(error) is (ProviderResponseLost if paid else ProviderUnavailable)


@every_call
def test_refused_connection_raises_provider_unavailable(ask: Ask, paid: bool) -> None:
    """Nothing was sent, so no job can have been created."""
    with LlamaParseClient("http://127.0.0.1:1", KEY) as client, pytest.raises(ProviderUnavailable) as caught:
        ask(client)
    assert type(caught.value) is ProviderUnavailable
    assert_secret_free(caught.value)


@pytest.mark.parametrize("error", [httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout])
@pytest.mark.parametrize("ask", PAID.values(), ids=PAID)
def test_errors_before_sending_are_not_in_doubt(ask: Ask, error: type[httpx.TransportError]) -> None:
    def fail(request: httpx.Request) -> httpx.Response:
        raise error("no")

    client = LlamaParseClient("http://x", KEY, transport=httpx.MockTransport(fail))
    with client, pytest.raises(ProviderUnavailable) as caught:
        ask(client)
    assert type(caught.value) is ProviderUnavailable


@pytest.mark.parametrize(
    "error",
    [
        httpx.ReadTimeout,
        httpx.WriteTimeout,
        httpx.ReadError,
        httpx.WriteError,
        httpx.CloseError,
        httpx.RemoteProtocolError,
        httpx.LocalProtocolError,
        httpx.ProxyError,
    ],
)
@pytest.mark.parametrize("ask", PAID.values(), ids=PAID)
def test_errors_after_sending_began_are_in_doubt(ask: Ask, error: type[httpx.TransportError]) -> None:
    def fail(request: httpx.Request) -> httpx.Response:
        raise error(f"with {KEY}", request=request)

    client = LlamaParseClient("http://x", KEY, transport=httpx.MockTransport(fail))
    with client, pytest.raises(ProviderResponseLost) as caught:
        ask(client)
    assert_secret_free(caught.value)


def test_create_on_a_stale_connection_is_in_doubt() -> None:
    """Kept alive by a shared transport, and closed by the server just as the create is written."""

    def script(conversation: Conversation) -> None:
        conversation.read()
        conversation.send(reply(200, {"latest": {}}))
        conversation.read_head()
        conversation.reset()

    with RawServer(script) as server, connect(server, transport=DeadlineTransport()) as client:
        client.versions()
        with pytest.raises(ProviderResponseLost):
            client.create_job(REQUEST)
        assert server.connections == 1


def test_a_create_has_its_own_connection() -> None:
    """A stale pooled connection would otherwise leave the create in doubt."""
    with RawServer(answering(reply(200, {"latest": {}} | JOB))) as server, connect(server) as client:
        client.versions()
        client.versions()
        assert server.connections == 1
        client.create_job(REQUEST)
        client.create_job(REQUEST)
        assert server.connections == 3


UNKNOWN = JOB | {"status": "DONE"}
INVALID_RESPONSES = {
    "HTML": reply(200, HTML, "text/html"),
    "HTML that says it is JSON": reply(200, HTML),
    "JSON that says it is HTML": reply(200, JOB, "text/html"),
    "cut": reply(200, b'{"id": "pjb-1", "project_id": "p", "sta'),
    "nothing": reply(200),
    "no content": b"HTTP/1.1 204 No Content\r\n\r\n",
    "a list": reply(200, [JOB]),
    "null": reply(200, None),
    "another object": reply(200, {"hello": "world"}),
    "wrong types": reply(200, {"id": 3, "job": 3, "items": 3, "latest": 3, "project_id": 3}),
    "an unknown status": reply(200, {"job": UNKNOWN, "items": [UNKNOWN | {"id": ""}], "id": ""}),
    "another encoding": reply(200, JOB, headers={"Content-Encoding": "br"}),
    "no gzip": reply(200, JOB, headers={"Content-Encoding": "gzip"}),
    "half a gzip": reply(200, gzip.compress(json.dumps(JOB).encode())[:-9], headers={"Content-Encoding": "gzip"}),
    "a redirect": reply(302, HTML, "text/html", headers={"Location": "http://127.0.0.1:1/"}),
    "a redirect to an invalid location": reply(302, headers={"Location": "http:foo"}),
    "a kept redirect": reply(307, HTML, "text/html", headers={"Location": "/elsewhere"}),
    "not modified": b"HTTP/1.1 304 Not Modified\r\n\r\n",
    "a proxy's 404": reply(404, HTML, "text/html"),
    "a proxy's 400": reply(400, HTML, "text/html"),
}


@pytest.mark.parametrize("answer", INVALID_RESPONSES.values(), ids=INVALID_RESPONSES)
@every_typed_call
def test_invalid_response_is_in_doubt_only_for_billable_calls(ask: Ask, paid: bool, answer: bytes) -> None:
    error = error_of(ask, answering(answer))
    assert type(error) is (ProviderResponseLost if paid else InvalidResponse)
    if HTML in answer:
        assert "(Bad gateway)" in str(error)


def test_delete_file_requires_a_success_status() -> None:
    assert type(error_of(FREE["delete_file"], answering(INVALID_RESPONSES["a proxy's 404"]))) is InvalidResponse
    assert type(error_of(FREE["delete_file"], answering(INVALID_RESPONSES["a redirect"]))) is InvalidResponse


@pytest.mark.parametrize(
    ("ask", "answer"),
    [
        (FREE["get_job"], {"job": JOB | {"id": "pjb-2"}}),
        (FREE["cancel_job"], JOB | {"id": "pjb-2"}),
        (FREE["delete_job"], {"id": "pjb-2", "project_id": "p"}),
        (FREE["get_file"], {"id": "dfl-2"}),
    ],
)
def test_response_with_another_id_is_rejected(ask: Ask, answer: dict[str, object]) -> None:
    assert type(error_of(ask, answering(reply(200, answer)))) is InvalidResponse


def test_error_names_an_unknown_job_status() -> None:
    error = error_of(PAID["create_job"], answering(reply(200, JOB | {"status": "DONE"})))
    assert "status" in str(error)
    assert "PENDING" in str(error)
    assert "DONE" in str(error)


@pytest.mark.parametrize("status", [502, 503, 504])
@every_call
def test_proxy_error_page_is_quoted_and_truncated(ask: Ask, paid: bool, status: int) -> None:
    error = error_of(ask, answering(reply(status, HTML + b"x" * 500, "text/html")))
    assert type(error) is (ProviderResponseLost if paid else ProviderUnavailable)
    assert "(Bad gateway)" in str(error)
    assert len(str(error)) < 300


@pytest.mark.parametrize(
    ("status", "error"),
    [(400, ProviderRejected), (401, CredentialRefused), (422, ProviderRejected), (429, ProviderBusy)],
)
@every_call
def test_4xx_statuses_map_to_typed_errors(ask: Ask, paid: bool, status: int, error: type[ParsegateError]) -> None:
    assert type(error_of(ask, answering(reply(status, {"detail": f"because {KEY}"})))) is error


@pytest.mark.slow
def test_401_with_an_endless_body_is_still_a_credential_error() -> None:
    def script(conversation: Conversation) -> None:
        conversation.read()
        conversation.send(b"HTTP/1.1 401 Unauthorized\r\n\r\n")
        conversation.drip(b"{" * 500)

    assert type(error_of(PAID["create_job"], script, deadline_s=2.0)) is CredentialRefused


def test_informational_responses_are_skipped() -> None:
    answers = answering(b"HTTP/1.1 100 Continue\r\n\r\n" * 3 + reply(200, JOB))
    with RawServer(answers) as server, connect(server) as client:
        assert client.create_job(REQUEST).job.id == "pjb-1"


# Limits


def test_oversized_response_is_rejected() -> None:
    big = reply(200, JOB | {"name": "x" * 2000})
    with RawServer(answering(big)) as server, connect(server, max_answer_bytes=1000) as client:
        with pytest.raises(ProviderResponseLost, match="1,000"):
            client.create_job(REQUEST)
        with pytest.raises(InvalidResponse, match="1,000"):
            client.cancel_job("pjb-1")


def test_a_result_has_its_own_limit() -> None:
    body = {"job": JOB, "markdown_full": "x" * 2000}
    with RawServer(answering(reply(200, body))) as server:
        with connect(server, max_answer_bytes=1000) as client:
            assert client.get_job("pjb-1").markdown_full == "x" * 2000
        with connect(server, max_result_bytes=1000) as client, pytest.raises(InvalidResponse, match=r"[\d,]+ bytes"):
            client.get_job("pjb-1")


def test_endless_response_stops_at_the_size_limit() -> None:
    def script(conversation: Conversation) -> None:
        conversation.read()
        conversation.send(b"HTTP/1.1 200 OK\r\n\r\n")
        while True:
            conversation.send(b" " * 65536)

    with RawServer(script) as server, connect(server) as client, pytest.raises(InvalidResponse, match=r"[\d,]+ bytes"):
        client.versions()


def test_gzipped_response_is_decoded() -> None:
    packed = reply(200, gzip.compress(json.dumps({"job": JOB}).encode()), headers={"Content-Encoding": "gzip"})
    with RawServer(answering(packed)) as server, connect(server) as client:
        assert client.get_job("pjb-1").job.id == "pjb-1"
    assert server.requests[0].headers["accept-encoding"] == "gzip"


def test_a_gzip_bomb_ends_at_the_limit() -> None:
    """100 MB compressed to 100 KB. The limit applies to decompressed bytes, and decompression stops there."""
    bomb = reply(200, gzip.compress(bytes(100 * 1024 * 1024)), headers={"Content-Encoding": "gzip"})
    refused = pytest.raises(InvalidResponse, match="8,388,608")
    with RawServer(answering(bomb)) as server, connect(server) as client:
        tracemalloc.start()
        with refused:
            client.versions()
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
    assert peak < 24 * 1024 * 1024
