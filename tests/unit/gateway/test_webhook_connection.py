"""Webhooks through the real protocol class and Falcon, with the test controlling each packet and each confirm."""

import asyncio
import json
from uuid import uuid4

import pytest
import structlog
import uvicorn
from uvicorn.server import ServerState

from domain.errors import StoreUnavailable
from domain.settings import Mode
from domain.telemetry.logs import RECORDS
from gateway.app import Dependencies, create_app
from gateway.dependencies import host_now
from gateway.server.timeouts import ConnectionLimits, TimeoutProtocol
from models.storage.store import Store
from tests.support.gateway_harness import EVENT, settings_of, sign, worker_threads
from tests.support.http_transport import RecordingTransport

JOB = "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001"
BODY = json.dumps(EVENT).encode()
HEALTH = b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n"


def webhook(*headers, body=BODY, signature=None):
    head = [f"POST /webhooks/llamaparse/{JOB} HTTP/1.1", "Host: x", f"Content-Length: {len(body)}", *headers]
    return "\r\n".join([*head, f"LC-Signature: {signature or sign(JOB, body)}", "", ""]).encode() + body


async def settle():
    for _ in range(20):
        await asyncio.sleep(0)


class Connection(TimeoutProtocol):
    limits = ConnectionLimits()

    @property
    def statuses(self):
        return [int(response[:3]) for response in self.transport.written.split(b"HTTP/1.1 ")[1:]]


class Server:
    """A gateway that is also its own publisher. Messages stay unconfirmed until `confirm`."""

    def __init__(self, folder, pool):
        self.messages, self._confirms, self.state = [], [], ServerState()
        app = create_app(Dependencies(settings_of(), self, Store(str(folder)), host_now, Mode.LOCAL, pool))
        self._config = uvicorn.Config(app, lifespan="off", log_config=None, access_log=False)

    async def send(self, message):
        self.messages.append(message)
        self._confirms.append(asyncio.get_running_loop().create_future())
        if error := await self._confirms[-1]:
            raise error

    async def confirm(self, error=None):
        await settle()
        confirms, self._confirms = self._confirms, []
        for confirm in confirms:
            confirm.set_result(error)
        await settle()

    def connect(self, data):
        connection = Connection(config=self._config, server_state=self.state, app_state={})
        connection.connection_made(RecordingTransport())
        connection.data_received(data)
        return connection


@pytest.fixture
def run(tmp_path, monkeypatch):
    async def skip(self, messages):
        """There is no database here, and `settle` would not wait for the thread that writes to it."""

    monkeypatch.setattr(Dependencies, "leave_to_scheduler", skip)

    async def serve(test, pool):
        await test(Server(tmp_path, pool))

    with worker_threads() as pool:
        yield lambda test: asyncio.run(asyncio.wait_for(serve(test, pool), 30))


@pytest.mark.parametrize(("error", "status"), [(None, 204), (StoreUnavailable("lost"), 503), (LookupError(), 500)])
def test_the_response_waits_for_the_confirm(run, error, status):
    async def test(server):
        connection = server.connect(webhook())
        await settle()
        assert (connection.statuses, len(server.messages)) == ([], 1)
        await server.confirm(error)
        assert connection.statuses == [status]

    run(test)


def test_the_trace_id_becomes_the_correlation_id(run):
    async def test(server):
        connection = server.connect(webhook("traceparent: 00-7f1ed002ab5e4f3a9d2c1f0f0a0b0c0d-00f067aa0ba902b7-01"))
        await server.confirm()
        assert b"correlation-id: 7f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d" in connection.transport.written

    run(test)


def test_a_webhook_may_arrive_in_pieces(run):
    async def test(server):
        data = webhook()
        connection = server.connect(data[:30])
        for piece in (data[30:-50], data[-50:-10], data[-10:]):
            await settle()
            assert server.messages == []
            connection.data_received(piece)
        await server.confirm()
        assert connection.statuses == [204]

    run(test)


def test_pipelined_requests_are_answered_in_order(run):
    async def test(server):
        connection = server.connect(webhook() + HEALTH + webhook())
        await settle()
        assert connection.statuses == []
        await server.confirm(StoreUnavailable("lost"))
        await server.confirm()
        assert connection.statuses == [503, 200, 204]

    run(test)


@pytest.mark.parametrize("missing", [0, 10])
def test_shutdown_answers_a_webhook_in_progress(run, missing):
    async def test(server):
        data = webhook()
        connection = server.connect(data[: len(data) - missing])
        await settle()
        connection.shutdown()
        assert not connection.transport.closed
        connection.data_received(data[len(data) - missing :])
        await server.confirm()
        assert (connection.statuses, connection.transport.closed) == ([204], True)

    run(test)


def test_a_disconnected_sender_gets_no_response_and_leaves_no_task(run):
    async def test(server):
        connections = [server.connect(webhook()), server.connect(webhook()[:-10])]
        await settle()
        for connection in connections:
            connection.connection_lost(None)
        await server.confirm()
        assert [connection.statuses for connection in connections] == [[], []]
        assert (len(server.messages), server.state.tasks) == (1, set())

    run(test)


def test_concurrent_webhooks_are_verified_and_logged_one_by_one(run):
    ids = [str(uuid4()) for _ in range(4)]
    signatures = [None, "sha256=" + "0" * 64, None, None]

    async def test(server):
        connections = [
            server.connect(webhook(f"Correlation-Id: {request_id}", signature=signature))
            for request_id, signature in zip(ids, signatures, strict=True)
        ]
        await server.confirm()
        assert [connection.statuses for connection in connections] == [[204], [401], [204], [204]]
        assert [message.labels["request_id"] for message in server.messages] == [ids[0], *ids[2:]]

    with structlog.testing.capture_logs() as calls:
        run(test)
    lines = [line for call in calls if call["event"] == "request" for line in call.get(RECORDS, [call])]
    logged = sorted((line["correlation_id"], line["status"]) for line in lines)
    assert logged == sorted(zip(ids, [204, 401, 204, 204], strict=True))


def test_large_unverified_bodies_do_not_crowd_out_ordinary_webhooks(run, monkeypatch):
    large = webhook(body=b" " * 20_000)
    monkeypatch.setattr("gateway.route_table.MAX_UNVERIFIED_BYTES", 20_000)

    async def test(server):
        connections = [server.connect(data) for data in (large[:-1], large, webhook())]
        await server.confirm()
        assert [connection.statuses for connection in connections] == [[], [503], [204]]

    run(test)
