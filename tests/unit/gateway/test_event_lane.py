"""The lane for the provider's events: what it takes, what it leaves to the whole way, and in which order."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Sequence
from datetime import UTC, datetime
from typing import Any
from unittest.mock import Mock

import httptools
import pytest
import uvicorn
from hypothesis import given, settings
from hypothesis import strategies as st
from uvicorn.server import ServerState

from domain.wire.messages import Message
from domain.wire.signatures import job_secret, lc_signature
from gateway.http.middleware import RequestLog
from gateway.http.request_metrics import RequestTimes
from gateway.server.event_lane import WAIT_S, EventProtocol, Lane, protocol_with, read_request
from gateway.server.timeouts import ConnectionLimits
from gateway.webhooks.intake import Asked, WebhookIntake
from tests.unit.gateway.test_strict_http import App, Kept

KEY, JOB = bytes(32), "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001"
PATH = f"/webhooks/llamaparse/{JOB}"
BODY = b'{"event_id": "evt-1", "event_type": "parse.success"}'
OTHER = b"GET /other HTTP/1.1\r\nHost: x\r\n\r\n"


def request(*more: bytes, body: bytes = BODY, signature: str | None = None) -> bytes:
    """A signed event, with more headers."""
    said = signature or lc_signature(job_secret(KEY, JOB), body)
    head = [f"POST {PATH} HTTP/1.1".encode(), b"Host: x", b"Content-Length: %d" % len(body), *more]
    return b"\r\n".join([*head, b"LC-Signature: " + said.encode(), b"", body])


RIGHT = lc_signature(job_secret(KEY, JOB), BODY).encode()


class Broker:
    """Takes messages, and says that they are safe when it is told to."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self.waiting: list[Callable[[bool], None]] = []

    def begin(self, messages: Sequence[Message], then: Callable[[bool], None]) -> bool:
        self.messages.extend(messages)
        self.waiting.append(then)
        return True


class Served:
    """One connection, what is behind it, and what was answered."""

    def __init__(self) -> None:
        self.app, self.broker, self.transport = App(), Broker(), Kept()
        config = uvicorn.Config(self.app, lifespan="off", log_config=None, access_log=False)
        config.load()
        events = WebhookIntake([KEY], Mock(begin=self.broker.begin), lambda: datetime.now(UTC))
        protocol = protocol_with(ConnectionLimits(), Lane(events, RequestLog(time.monotonic, RequestTimes())))
        self.connection: EventProtocol = protocol(config=config, server_state=ServerState(), app_state={})
        self.connection.connection_made(self.transport)

    async def receive(self, *pieces: bytes) -> None:
        """Each in a turn of its own."""
        for piece in pieces:
            self.connection.data_received(piece)
            await self.settle()

    async def settle(self) -> None:
        """Until nothing more happens by itself."""
        for _ in range(20):
            await asyncio.sleep(0)

    async def confirm(self, is_safe: bool = True) -> None:
        """The broker's word on what it has."""
        waiting, self.broker.waiting = self.broker.waiting, []
        for then in waiting:
            then(is_safe)
        await self.settle()

    @property
    def statuses(self) -> list[bytes]:
        """Of the answers so far."""
        lines = self.transport.written.split(b"\r\n")
        return [line.split()[1] for line in lines if line.startswith(b"HTTP/1.1 ")]

    @property
    def paths(self) -> list[str]:
        """What went the whole way."""
        return [path for path, _, _ in self.app.seen]


def run(test: Callable[[Served], Coroutine[Any, Any, None]]) -> None:
    async def serve() -> None:
        served = Served()
        await test(served)
        served.transport.closed = True
        served.connection.connection_lost(None)

    asyncio.run(asyncio.wait_for(serve(), 10))


def test_an_event_is_answered_when_it_is_safe_and_not_before() -> None:
    async def test(served: Served) -> None:
        await served.receive(request())
        assert (served.statuses, len(served.broker.messages)) == ([], 1)
        await served.confirm()
        assert (served.statuses, served.paths) == ([b"204"], [])

    run(test)


def test_an_event_that_belongs_to_a_trace_has_its_id() -> None:
    async def test(served: Served) -> None:
        await served.receive(request(b"traceparent: 00-7f1ed002ab5e4f3a9d2c1f0f0a0b0c0d-00f067aa0ba902b7-01"))
        await served.confirm()
        assert b"correlation-id: 7f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d" in served.transport.written

    run(test)


def test_head_and_body_may_come_apart() -> None:
    async def test(served: Served) -> None:
        whole = request()
        await served.receive(whole[:-50], whole[-50:-10], whole[-10:])
        await served.confirm()
        assert (served.statuses, served.paths) == ([b"204"], [])

    run(test)


def test_who_falls_silent_in_an_event_is_uvicorns_to_wait_for() -> None:
    async def test(served: Served) -> None:
        whole = request()
        await served.receive(whole[:-10])
        while not served.connection._in_body:
            await asyncio.sleep(WAIT_S / 4)
        await served.receive(whole[-10:])
        assert (served.statuses, served.paths, served.broker.messages) == ([b"200"], [PATH], [])

    run(test)


@pytest.mark.parametrize("is_safe", [True, False])
def test_what_is_sent_ahead_has_its_turn(is_safe: bool) -> None:
    """After the event's own answer, whoever gives that."""

    async def test(served: Served) -> None:
        await served.receive(request(), OTHER, request())
        assert served.statuses == []
        await served.confirm(is_safe)
        await served.confirm()
        assert served.statuses == [b"204" if is_safe else b"200", b"200", b"200"]
        assert served.paths == [*([] if is_safe else [PATH]), "/other", PATH]

    run(test)


def test_a_server_that_ends_answers_first() -> None:
    async def test(served: Served) -> None:
        await served.receive(request())
        served.connection.shutdown()
        assert not served.transport.closed
        await served.confirm()
        assert (served.statuses, served.transport.closed) == ([b"204"], True)
        assert b"connection: close" in served.transport.written

    run(test)


def test_a_server_that_ends_answers_half_an_event_first() -> None:
    async def test(served: Served) -> None:
        whole = request()
        for before_the_look in (True, False):
            served = Served()
            served.connection.data_received(whole[:-10])
            if not before_the_look:
                await served.settle()
            served.connection.shutdown()
            await served.receive(b"", whole[-10:])
            await served.confirm()
            assert (served.statuses, served.transport.closed) == ([b"204"], True)

    run(test)


def test_a_connection_that_ends_while_the_rest_is_waited_for_leaves_no_timer() -> None:
    async def test(served: Served) -> None:
        await served.receive(request()[:-10])
        timer = served.connection._waiting
        assert timer is not None
        served.transport.closed = True
        served.connection.connection_lost(None)
        assert timer.cancelled()

    run(test)


def test_a_connection_that_ends_in_the_lane_begins_no_timer() -> None:
    async def test(served: Served) -> None:
        served.connection.data_received(request()[:-10])
        served.transport.closed = True
        served.connection.connection_lost(None)
        await served.settle()
        assert served.connection._waiting is None

    run(test)


def test_who_reads_no_answers_is_uvicorns_to_hold_back() -> None:
    async def test(served: Served) -> None:
        served.connection.pause_writing()
        await served.receive(request())
        assert served.broker.messages == []
        served.connection.resume_writing()

    run(test)


def test_a_mistake_of_ours_leaves_nobody_without_an_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(served: Served) -> None:
        def fail(*said: object) -> None:
            raise LookupError

        monkeypatch.setattr("gateway.webhooks.intake._message", fail)
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        await served.receive(request())
        assert served.statuses == [b"200"]

    run(test)


def test_a_forged_event_holds_up_none_that_came_with_it() -> None:
    async def test(served: Served) -> None:
        events, told = WebhookIntake([KEY], Mock(begin=served.broker.begin), lambda: datetime.now(UTC)), list[bool]()
        asked = [Asked(JOB, signature, BODY, "") for signature in (RIGHT, b"sha256=forged", RIGHT)]
        first, forged, last = events.begin(asked, told.append)
        assert forged is None
        assert [message.message_id for message in served.broker.messages] == [first, last]

    run(test)


def test_a_sender_that_is_gone_is_told_nothing() -> None:
    async def test(served: Served) -> None:
        await served.receive(request())
        served.transport.closed = True
        await served.confirm()
        await served.receive(request())
        await served.confirm(False)
        assert (served.transport.written, served.paths) == (b"", [])

    run(test)


@pytest.mark.parametrize(
    "data",
    [
        request(signature=f"sha256={'0' * 64}"),
        request(body=b"[]"),
        request(b"LC-Signature: x"),
        request(b"X-Other: " + RIGHT, signature=" "),
        request(signature=RIGHT.decode() + " "),
        request(signature="a " + RIGHT.decode()),
        request(b"Host" + RIGHT + b": y", signature=" "),
        request(b"Host: x"),
        request(b"Connection: close"),
        request(b"Expect: 100-continue"),
        request(b"Correlation-Id: mine"),
        request().replace(b"HTTP/1.1", b"HTTP/1.0"),
        request().replace(PATH.encode(), PATH.upper().encode()),
        request().replace(PATH.encode(), PATH.encode() + b"?a"),
        request() + OTHER,
        request() + b"\r\n",
    ],
)
def test_whatever_is_odd_goes_the_whole_way(data: bytes) -> None:
    async def test(served: Served) -> None:
        await served.receive(data)
        await served.settle()
        assert served.broker.messages == []
        assert set(served.statuses) <= {b"100", b"200", b"400"}
        assert served.statuses

    run(test)


class Read:
    """What uvicorn's parser makes of a request."""

    def __init__(self, data: bytes) -> None:
        self.url = self.body = b""
        self.headers: list[tuple[bytes, bytes]] = []
        self.ended = 0
        self.parser = httptools.HttpRequestParser(self)
        self.parser.feed_data(data)

    def on_url(self, url: bytes) -> None:
        self.url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        self.headers.append((name.lower(), value))

    def on_body(self, body: bytes) -> None:
        self.body += body

    def on_message_complete(self) -> None:
        self.ended += 1


pieces = st.sampled_from(
    [
        b"\r",
        b"\n",
        b"\r\n",
        b" ",
        b"\t",
        b"\0",
        b":",
        b"\x80",
        b"X",
        b"0",
        b"Host: y\r\n",
        b"Transfer-Encoding: chunked\r\n",
    ]
)


@settings(max_examples=2000, deadline=None, derandomize=True)
@given(st.lists(st.tuples(st.integers(0, 330), st.integers(0, 3), pieces), max_size=3))
def test_nothing_is_read_here_that_the_parser_reads_otherwise(changes: list[tuple[int, int, bytes]]) -> None:
    data = request(b"Correlation-Id: 7f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d", b"Connection: Keep-Alive")
    for at, length, piece in changes:
        data = data[:at] + piece + data[at + length :]
    found = read_request(data)
    if found is None or found[1]:
        return
    asked, read = found[0], Read(data)
    assert (read.parser.get_method(), read.parser.get_http_version(), read.ended) == (b"POST", "1.1", 1)
    assert (read.url.decode(), read.body) == (f"/webhooks/llamaparse/{asked.job_id}", asked.body)
    assert [value for name, value in read.headers if name == b"lc-signature"] == [asked.signature]
    assert read.parser.should_keep_alive()
