"""Timeouts and eviction of slow connections, with a manual clock."""

import asyncio
from typing import Any
from uuid import UUID

import pytest
import uvicorn
from uvicorn.server import ServerState

from gateway.http.middleware import MAX_DRAINED_BYTES, ON_AUTHENTICATED
from gateway.server.timeouts import ConnectionLimits, TimeoutProtocol
from tests.support.http_transport import GOOD, OFFER, RecordingTransport


class ManualClockLoop(asyncio.SelectorEventLoop):
    """An event loop whose time advances only when the test sets it."""

    now = 0.0

    def time(self) -> float:
        """Seconds."""
        return self.now


class SlowReaderTransport(RecordingTransport):
    """A transport whose peer reads one byte between checks."""

    left = 1_000_000

    def get_write_buffer_size(self) -> int:
        self.left -= 1
        return self.left


class Connection(TimeoutProtocol):
    limits = ConnectionLimits(drain_s=5.0, check_interval_s=1.0)


@pytest.mark.parametrize("token", [None, UUID(int=1)], ids=["nobody", "a token"])
def test_slow_reader_becomes_evictable_unless_authenticated(token: UUID | None) -> None:
    async def answering(scope: dict[str, Any], receive: Any, send: Any) -> None:
        if token is not None:
            scope[ON_AUTHENTICATED](token)
        while (await receive())["type"] != "http.disconnect":
            """It answers for as long as somebody is there."""

    async def run(loop: ManualClockLoop) -> list[bool]:
        config = uvicorn.Config(answering, lifespan="off", log_config=None, access_log=False)
        config.load()
        connection = Connection(config=config, server_state=ServerState(), app_state={})
        connection.connection_made(SlowReaderTransport())
        connection.data_received(GOOD)
        seen = []
        for _ in range(10):
            loop.now += 1
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            seen.append(connection.is_evictable)
        connection.connection_lost(None)
        await asyncio.gather(*connection.tasks)
        return seen

    loop = ManualClockLoop()
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        seen = runner.run(run(loop))
    assert seen == ([False] * 10 if token else [False] * 5 + [True] * 5)


SECOND = bytes(Connection.limits.bytes_per_s)
"""One second of a body at the minimum rate."""
MAX_BYTES = 30 * len(SECOND)
POST = b"POST /v1/documents HTTP/1.1\r\nHost: x\r\n"
TOKEN = b"Authorization: yes\r\n"
LONGEST = b"Content-Length: %d\r\n\r\n" % MAX_BYTES
LAST_REQUESTS = {
    "close": POST + b"Connection: close\r\n",
    "upgrade offer": OFFER.replace(b"/b", b"/v1/documents"),
    "HTTP/1.0": POST.replace(b"1.1", b"1.0") + b"Connection: keep-alive\r\n",
}


class FastReaderTransport(RecordingTransport):
    def get_write_buffer_size(self):
        return 0


def refused(head, pieces):
    """Send a piece per second to an app that refuses every request by its head.

    Returns the seconds until the connection was closed (None if it was not), the number of requests that the app
    got, and whether the connection could be evicted after the first second.
    """
    requests = []

    async def refusing(scope, receive, send):
        requests.append(scope)
        if b"authorization" in dict(scope["headers"]):
            scope[ON_AUTHENTICATED](UUID(int=1))
            scope[MAX_DRAINED_BYTES] = MAX_BYTES
        await send({"type": "http.response.start", "status": 422, "headers": [(b"content-length", b"0")]})
        await send({"type": "http.response.body"})

    async def run(loop):
        config = uvicorn.Config(refusing, lifespan="off", log_config=None, access_log=False)
        connection, transport = Connection(config, ServerState(), {}), FastReaderTransport()
        connection.connection_made(transport)
        evictable = []
        for piece in [head, *pieces]:
            if piece:
                connection.data_received(piece)
            for _ in range(5):
                await asyncio.sleep(0)
            evictable.append(connection.is_evictable)
            if transport.closed:
                break
            loop.now += 1
        assert transport.written.count(b"HTTP/1.1 ") == len(requests)
        closed_at = loop.now if transport.closed else None
        connection.connection_lost(None)
        return closed_at, len(requests), evictable[0]

    loop = ManualClockLoop()
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        return runner.run(run(loop))


def test_a_refused_authenticated_body_is_read_to_its_end_but_can_be_evicted():
    assert refused(POST + TOKEN + LONGEST, [SECOND] * 30 + [GOOD]) == (None, 2, True)


@pytest.mark.parametrize("start", LAST_REQUESTS.values(), ids=LAST_REQUESTS)
def test_a_last_request_is_closed_at_the_end_of_its_refused_body(start):
    assert refused(start + TOKEN + LONGEST, [SECOND] * 29 + [SECOND + GOOD, GOOD])[:2] == (30, 1)


@pytest.mark.parametrize(
    "head",
    [
        POST + LONGEST,
        LAST_REQUESTS["upgrade offer"] + LONGEST,
        POST + TOKEN + b"\r\n" + POST + LONGEST,
        POST + TOKEN + b"Content-Length: %d\r\n\r\n" % (MAX_BYTES + 1),
    ],
    ids=["stranger", "upgrade offer", "stranger after a token", "too large"],
)
def test_other_refused_bodies_get_only_the_drain_time(head):
    assert refused(head, [SECOND] * 30)[0] == 6


@pytest.mark.parametrize("start", ["close", "HTTP/1.0"])
def test_a_stranger_that_asked_to_close_gets_no_time_after_its_refusal(start):
    assert refused(LAST_REQUESTS[start] + LONGEST, [SECOND] * 30)[0] == 0


@pytest.mark.parametrize("pieces", [[b"x"] * 30, [SECOND * 20] + [b""] * 30], ids=["slow", "silent"])
def test_a_refused_authenticated_body_must_keep_the_minimum_rate(pieces):
    assert refused(POST + TOKEN + LONGEST, pieces)[0] in {9, 10}


def test_refused_chunks_get_only_the_drain_time_beyond_the_size_limit():
    chunk = b"%x\r\n%s\r\n" % (len(SECOND), SECOND)
    assert refused(POST + TOKEN + b"Transfer-Encoding: chunked\r\n\r\n", [chunk] * 60)[0] == 31 + 6
