"""The strict HTTP protocol class, over a fake transport: it rejects requests that uvicorn would accept."""

import asyncio
from typing import Any

import pytest
import uvicorn
from uvicorn.server import ServerState

from gateway.server.strict_http import MAX_HEAD_BYTES, MAX_HEADERS, StrictProtocol
from tests.support.http_transport import GOOD, OFFER, RecordingTransport

MALFORMED_HEADS = {
    "no host": b"GET / HTTP/1.1\r\n\r\n",
    "two hosts": b"GET / HTTP/1.1\r\nHost: x\r\nHost: x\r\n\r\n",
    "a host with a path": b"GET / HTTP/1.1\r\nHost: x/y\r\n\r\n",
    "a host with a user": b"GET / HTTP/1.1\r\nHost: a@b\r\n\r\n",
    "HTTP/0.9": b"GET / HTTP/0.9\r\nHost: x\r\n\r\n",
    "HTTP/2.0": b"GET / HTTP/2.0\r\nHost: x\r\n\r\n",
    "CONNECT": b"CONNECT x:443 HTTP/1.1\r\nHost: x\r\n\r\n",
    "a star that is not for OPTIONS": b"GET * HTTP/1.1\r\nHost: x\r\n\r\n",
    "another scheme": b"GET ftp://x/ HTTP/1.1\r\nHost: x\r\n\r\n",
    "two lengths": b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
    "a length and chunks": b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
}


class App:
    """Answers 200 to every request once its body has come; keeps what it saw."""

    def __init__(self) -> None:
        self.seen: list[tuple[str, bytes, list[tuple[bytes, bytes]]]] = []

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        body, more = b"", True
        while more:
            event = await receive()
            if event["type"] == "http.disconnect":
                return
            body, more = body + event.get("body", b""), event["more_body"]
        self.seen.append((scope["path"], body, list(scope["headers"])))
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"0")]})
        await send({"type": "http.response.body", "body": b""})


def exchange(*pieces: bytes) -> tuple[list[bytes], bool, App]:
    """The statuses that were answered to what was sent, whether the connection was closed, and the app."""
    app = App()

    async def run() -> RecordingTransport:
        config = uvicorn.Config(app, lifespan="off", log_config=None, access_log=False)
        config.load()
        protocol, transport = (
            StrictProtocol(config=config, server_state=ServerState(), app_state={}),
            RecordingTransport(),
        )
        protocol.connection_made(transport)
        for piece in pieces:
            protocol.data_received(piece)
        while protocol.tasks:
            await asyncio.gather(*protocol.tasks)
            await asyncio.sleep(0)
        closed, transport.closed = transport.closed, True
        protocol.connection_lost(None)
        transport.closed = closed
        return transport

    transport = asyncio.run(asyncio.wait_for(run(), 10))
    lines = transport.written.split(b"\r\n")
    return [line.split()[1] for line in lines if line.startswith(b"HTTP/1.1 ")], transport.closed, app


@pytest.mark.parametrize("head", MALFORMED_HEADS.values(), ids=MALFORMED_HEADS)
def test_malformed_head_gets_one_400_and_closes_the_connection(head: bytes) -> None:
    statuses, closed, app = exchange(head + GOOD)
    assert (statuses, closed, app.seen) == ([b"400"], True, [])


@pytest.mark.parametrize(
    "head",
    [
        GOOD,
        b"GET /a HTTP/1.0\r\n\r\n",
        b"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: [::1]:80\r\n\r\n",
        b"GET http://x/a HTTP/1.1\r\nHost: x\r\n\r\n",
    ],
)
def test_a_good_head_is_served(head: bytes) -> None:
    assert exchange(head)[0] == [b"200"]


def test_pipelined_requests_before_a_bad_one_are_answered_in_order() -> None:
    statuses, closed, app = exchange(GOOD + GOOD + b"GET / HTTP/9.9\r\nHost: x\r\n\r\n" + GOOD)
    assert (statuses, closed, len(app.seen)) == ([b"200", b"200", b"400"], True, 2)


def test_request_sent_byte_by_byte_is_parsed() -> None:
    body = b"POST /b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"
    _, _, app = exchange(*[bytes([byte]) for byte in body])
    assert [(path, content) for path, content, _ in app.seen] == [("/b", b"abc")]


def test_a_trailer_is_no_header() -> None:
    head = b"POST /b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
    statuses, _, app = exchange(head + b"1\r\na\r\n0\r\nLC-Signature: late\r\n\r\n")
    assert statuses == [b"200"]
    assert b"lc-signature" not in dict(app.seen[0][2])


@pytest.mark.parametrize(
    "beginning",
    [
        b"GET / HTTP/1.1\r\nHost: x\r\nX: ",
        b"GET /",
        b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1;",
        b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: ",
    ],
    ids=["head", "line", "extension of a chunk", "trailer"],
)
def test_non_body_data_has_a_size_limit(beginning: bytes) -> None:
    statuses, closed, app = exchange(beginning, *[b"a" * 1024] * (MAX_HEAD_BYTES // 1024 + 1))
    assert (statuses, closed, app.seen) == ([b"431"], True, [])


def test_a_head_that_comes_in_one_piece_has_that_limit_too() -> None:
    statuses, closed, app = exchange(b"GET / HTTP/1.1\r\nHost: x\r\nX: " + b"a" * MAX_HEAD_BYTES + b"\r\n\r\n")
    assert (statuses, closed, app.seen) == ([b"431"], True, [])


def test_header_count_is_limited() -> None:
    """It is refused before it ends: what is half sent is kept, at twenty times its size if the fields are tiny."""
    most = b"GET /a HTTP/1.1\r\nHost: x\r\n" + b"a:b\r\n" * (MAX_HEADERS - 1)
    statuses, closed, app = exchange(most + b"\r\n", most + b"a:b\r\na")
    assert (statuses, closed, [len(headers) for _, _, headers in app.seen]) == ([b"200", b"431"], True, [MAX_HEADERS])


def test_a_body_larger_than_that_limit_is_read() -> None:
    length = 3 * MAX_HEAD_BYTES
    head = b"POST /b HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % length
    statuses, _, app = exchange(head, *[b"a" * 1024] * (length // 1024))
    assert (statuses, len(app.seen[0][1])) == ([b"200"], length)


def test_protocol_upgrade_is_ignored() -> None:
    """The request is served; what follows it is nothing to be read."""
    statuses, closed, _ = exchange(b"GET /a HTTP/1.1\r\nHost: x\r\nUpgrade: h2c\r\nConnection: Upgrade\r\n\r\n" + GOOD)
    assert (statuses, closed) == ([b"200"], True)


@pytest.mark.parametrize(
    "framed",
    [
        b"Content-Length: %d\r\n\r\n%s" % (len(GOOD), GOOD),
        b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\nLate: x\r\n\r\n" % (len(GOOD), GOOD),
    ],
    ids=["length", "chunks"],
)
def test_an_upgrade_offer_keeps_its_body_and_is_the_last_request(framed: bytes) -> None:
    """The body looks like a request, and two more follow it. The bytes are split at every position."""
    sent = GOOD + OFFER + framed + GOOD + OFFER + framed
    for split in range(len(sent)):
        statuses, closed, app = exchange(sent[:split], sent[split:])
        assert (statuses, closed) == ([b"200", b"200"], True)
        assert [(path, body) for path, body, _ in app.seen] == [("/a", b""), ("/b", GOOD)]
        assert b"late" not in dict(app.seen[1][2])


@pytest.mark.parametrize(
    ("framed", "status"),
    [
        (b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", b"400"),
        (b"Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", b"400"),
        (b"Transfer-Encoding: identity\r\n\r\n", b"400"),
        (b"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n", b"400"),
        (b"Transfer-Encoding: chunked\r\n\r\n1\r\na\r\nzz\r\n", b"400"),
        (b"Transfer-Encoding: chunked\r\n\r\n1;" + b"a" * MAX_HEAD_BYTES, b"431"),
    ],
    ids=["two lengths", "length and chunks", "no chunks", "chunks not last", "bad chunk", "long extension"],
)
def test_an_upgrade_offer_with_bad_framing_is_rejected(framed: bytes, status: bytes) -> None:
    statuses, closed, app = exchange(OFFER + framed, GOOD)
    assert (statuses, closed, app.seen) == ([status], True, [])


def test_a_bad_chunk_ends_its_request_with_one_answer() -> None:
    head = b"POST /b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
    statuses, closed, app = exchange(head + b"zz\r\n" + GOOD)
    assert (statuses, closed, app.seen) == ([b"400"], True, [])
