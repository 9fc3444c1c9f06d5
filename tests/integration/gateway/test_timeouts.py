"""Slow and idle clients time out and cannot starve other clients."""

import asyncio
import re
import select
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
import uvicorn
from uvicorn.server import ServerState

from gateway.server.strict_http import MAX_PIPELINED, StrictProtocol
from gateway.server.timeouts import ConnectionLimits
from tests.support.database import state_of
from tests.support.gateway_harness import EVENT, Gateway, RawConnection, running_gateway, settings_of, sign
from tests.support.waiting import until

pytestmark = pytest.mark.tier("full")  # runs in real time

JOB = "6f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d"
HALF_EVENT = (
    f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\r\nHost: x\r\nContent-Length: 500\r\n"
    f"LC-Signature: sha256={'0' * 64}\r\n\r\nhalf"
).encode()
HALF_003 = (
    f"POST /webhook/llamaparse/{JOB} HTTP/1.1\r\nHost: x\r\nContent-Length: 5000000\r\n"
    f"X-Webhook-Signature: {'0' * 64}\r\n\r\nhalf"
).encode()
HALF_003_ANYWHERE = HALF_003.replace(f"/webhook/llamaparse/{JOB}".encode(), b"/api/v1/webhooks/llamaparse")
HALF_LOG_IN = (
    b"POST /dashboard/login HTTP/1.1\r\nHost: x\r\nSec-Fetch-Site: same-origin\r\nContent-Length: 16000\r\n"
    b"Content-Type: application/x-www-form-urlencoded\r\n\r\nt"
)
REFUSED_UPLOAD = b"POST /v1/documents HTTP/1.1\r\nHost: x\r\nContent-Length: 500000\r\n\r\n"
SHORT = ConnectionLimits(
    head_s=0.3, body_s=0.3, drain_s=0.3, unread_s=0.6, idle_s=0.3, check_interval_s=0.02, bytes_per_s=1000
)
FORM = (
    b'--b\r\nContent-Disposition: form-data; name="file"; filename="a.txt"\r\n\r\n' + b"word " * 400 + b"\r\n--b--\r\n"
)


@contextmanager
def serving(folder: Path, patience: ConnectionLimits) -> Iterator[Gateway]:
    settings = settings_of(LLAMAPARSE_WEBHOOK_SECRET="the-003-secret")
    with state_of("sqlite", folder), running_gateway(folder / "store", settings=settings, patience=patience) as gateway:
        yield gateway


def read_until_closed(connection: socket.socket) -> bytes:
    """What comes until the other end closes."""
    connection.settimeout(20)
    received = b""
    try:
        while piece := connection.recv(65536):
            received += piece
    except ConnectionResetError:
        pass
    return received


@pytest.mark.parametrize(
    ("said", "answer"),
    [
        (b"", b"HTTP/1.1 408"),
        (b"POST /webhooks/llamap", b"HTTP/1.1 408"),
        (b"GET /healthz HTTP/1.1\r\nHost: x\r\nX-Slow", b"HTTP/1.1 408"),
        (HALF_EVENT, b"HTTP/1.1 408"),
        (HALF_003, b"HTTP/1.1 408"),
        (HALF_003_ANYWHERE, b"HTTP/1.1 408"),
        (b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n", b"HTTP/1.1 200"),
        (b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n\r\n", b"HTTP/1.1 200"),
        (REFUSED_UPLOAD, b"HTTP/1.1 401"),
        (b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n" + HALF_EVENT, b"HTTP/1.1 200"),
    ],
    ids=[
        "silence",
        "half a line",
        "half a head",
        "half an event",
        "half an 003 event",
        "half an 003 event without a job",
        "between requests",
        "empty lines",
        "after a refusal",
        "sent ahead",
    ],
)
def test_idle_connection_is_closed(tmp_path: Path, said: bytes, answer: bytes) -> None:
    with serving(tmp_path, SHORT) as gateway, socket.create_connection(gateway.address) as connection:
        connection.sendall(said)
        assert read_until_closed(connection).startswith(answer)


@pytest.mark.parametrize(
    "said", [b"GET / HTTP/1.1\r\nX: ", HALF_EVENT, HALF_003, REFUSED_UPLOAD], ids=["head", "event", "003", "rest"]
)
def test_trickled_bytes_do_not_extend_timeout(tmp_path: Path, said: bytes) -> None:
    with serving(tmp_path, SHORT) as gateway, socket.create_connection(gateway.address) as connection:
        connection.sendall(said)
        closed = threading.Event()

        def drip() -> None:
            try:
                while not closed.wait(0.005):
                    connection.sendall(b"x")
            except OSError:
                return

        dripping = threading.Thread(target=drip)
        dripping.start()
        read_until_closed(connection)
        closed.set()
        dripping.join()


def test_header_size_is_limited(tmp_path: Path) -> None:
    """Whether it comes at once or in pieces; a large one that is allowed still is."""
    with serving(tmp_path, ConnectionLimits()) as gateway:
        for pieces in (1, 50):
            with socket.create_connection(gateway.address) as connection:
                connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: x\r\n")
                try:
                    for number in range(pieces):
                        connection.sendall(b"X-%d: " % number + b"a" * (5_000_000 // pieces) + b"\r\n")
                except ConnectionError:
                    pass
                assert read_until_closed(connection)[:12] in (b"HTTP/1.1 431", b"")
        fits = {f"X-{number}": "a" * 1000 for number in range(40)}
        assert gateway.http.get("/healthz", headers=fits).status_code == 200


def test_unverified_webhook_bodies_share_a_memory_limit(tmp_path: Path) -> None:
    """Twenty half-sent events of 8 MB: what is beyond 64 MiB is refused, and a right one gets in afterwards."""
    size = 7_000_000
    head = HALF_003.replace(b"5000000", b"%d" % (size + 10)).removesuffix(b"half")
    with serving(tmp_path, ConnectionLimits()) as gateway, ExitStack() as stack:
        connections = [stack.enter_context(socket.create_connection(gateway.address)) for _ in range(20)]
        for connection in connections:
            connection.sendall(head)
            with suppress(ConnectionError):
                connection.sendall(b"x" * size)
        answers, silent = list[bytes](), set(connections)

        def are_refused() -> bool:
            for answered in select.select(list(silent), [], [], 0)[0]:
                silent.remove(answered)
                with suppress(ConnectionError):
                    answers.append(answered.recv(12))
            return len(answers) >= 5

        until(are_refused)
        assert set(answers) == {b"HTTP/1.1 503"}
        for connection in connections:
            connection.close()
        until(lambda: gateway.post_event(JOB).status_code == 204, 10)


def test_slow_upload_succeeds_above_minimum_rate(tmp_path: Path) -> None:
    """2 KB with a token, at about 500 bytes a second where 250 are asked for; then at a tenth of that."""
    patience = replace(SHORT, head_s=2.0, body_s=2.0, idle_s=2.0, bytes_per_s=250)
    with serving(tmp_path, patience) as gateway:
        status, seconds = uploaded(gateway, pieces=20, pause_s=0.2)
        assert (status, seconds > patience.body_s) == (202, True)
        assert uploaded(gateway, pieces=200, pause_s=0.2)[0] == 408


def uploaded(gateway: Gateway, *, pieces: int, pause_s: float) -> tuple[int, float]:
    size, begun = -(-len(FORM) // pieces), time.monotonic()
    with RawConnection(gateway.address) as connection:
        head = f"POST /v1/documents HTTP/1.1\nHost: x\nAuthorization: Bearer {gateway.token()}\n"
        connection.send(f"{head}Content-Type: multipart/form-data; boundary=b\nContent-Length: {len(FORM)}")
        try:
            for start in range(0, len(FORM), size):
                connection.socket.sendall(FORM[start : start + size])
                time.sleep(pause_s)
        except ConnectionError:
            pass
        return connection.answer()[0], time.monotonic() - begun


@pytest.mark.parametrize(
    "half", [HALF_EVENT, HALF_EVENT.replace(b" /", b" //", 1), HALF_LOG_IN], ids=["event", "another way", "log-in"]
)
def test_oldest_waiting_connections_are_evicted(tmp_path: Path, half: bytes) -> None:
    """Of a hundred half-sent events twenty stay; events and uploads under way go through all the same."""
    with serving(tmp_path, ConnectionLimits(connections=20)) as gateway, ExitStack() as stack:
        upload = stack.enter_context(RawConnection(gateway.address))
        head = f"POST /v1/documents HTTP/1.1\nHost: x\nAuthorization: Bearer {gateway.token()}\n"
        upload.send(f"{head}Content-Type: multipart/form-data; boundary=b\nContent-Length: {len(FORM)}", FORM[:100])
        gateway.http.get("/healthz").raise_for_status()
        halves = [stack.enter_context(half_sent(gateway.address, half)) for _ in range(100)]
        assert [gateway.post_event(JOB).status_code for _ in range(5)] == [204] * 5
        assert read_until_closed(halves[0]) == b""
        upload.socket.sendall(FORM[100:])
        assert upload.answer()[0] == 202


def test_one_token_cannot_exhaust_connections(tmp_path: Path) -> None:
    """One token fills all but one connection with stalled bodies. Other clients are still served."""
    with serving(tmp_path, ConnectionLimits(connections=20)) as gateway, ExitStack() as stack:
        upload = stack.enter_context(RawConnection(gateway.address))
        head = "POST /v1/documents HTTP/1.1\nHost: x\nExpect: 100-continue\nAuthorization: Bearer"
        form = f"Content-Type: multipart/form-data; boundary=b\nContent-Length: {len(FORM)}"
        upload.send(f"{head} {gateway.token()}\n{form}")
        assert upload.answer()[0] == 100
        greedy = gateway.token()
        for _ in range(19):
            one = stack.enter_context(RawConnection(gateway.address))
            one.send(f"{head} {greedy}\nContent-Type: application/json\nContent-Length: 500")
            assert one.answer()[0] == 100
        assert [gateway.post_event(JOB).status_code for _ in range(5)] == [204] * 5
        upload.socket.sendall(FORM)
        assert upload.answer()[0] == 202


def test_clients_that_never_read_do_not_lock_out_others(tmp_path: Path) -> None:
    """Two of two connections ask and ask, and read nothing: the third one is served, and they are closed."""
    with serving(tmp_path, replace(SHORT, connections=2)) as gateway, ExitStack() as stack:
        deaf = [stack.enter_context(socket.create_connection(gateway.address)) for _ in range(2)]
        for connection in deaf:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            connection.settimeout(0.2)
            with suppress(OSError):
                while True:
                    connection.sendall(b"GET /openapi.json HTTP/1.1\r\nHost: x\r\n\r\n")

        def is_served() -> bool:
            with suppress(httpx.TransportError):
                return httpx.get(f"{gateway.url}/healthz").is_success
            return False

        until(is_served, what="nobody else gets in")
        # Check without reading: reading would keep the connection alive.
        until(
            lambda: not any(is_socket_open(gateway.address[1], one.getsockname()[1]) for one in deaf), what="it is open"
        )


def is_socket_open(port: int, peers_port: int) -> bool:
    """True while a process has a server's end of a connection open: a peer that reads nothing may never be told."""
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    return any((row[1][-4:], row[2][-4:]) == (f"{port:04X}", f"{peers_port:04X}") and row[9] != "0" for row in rows)


@pytest.mark.parametrize("beyond", [0, 1, 500])
def test_pipelined_request_count_is_limited(tmp_path: Path, beyond: int) -> None:
    """Each is kept until it is answered, and anybody can send them faster than that."""
    with serving(tmp_path, ConnectionLimits()) as gateway, socket.create_connection(gateway.address) as connection:
        ask = b"GET /healthz HTTP/1.1\r\nHost: x\r\n"
        connection.sendall((ask + b"\r\n") * (MAX_PIPELINED + beyond) + ask + b"Connection: close\r\n\r\n")
        statuses = re.findall(rb"HTTP/1.1 (\d+)", read_until_closed(connection))
    assert statuses == [b"200"] * (MAX_PIPELINED + 1) + [b"429"] * bool(beyond)


def test_pipelined_bytes_are_limited() -> None:
    """Far fewer requests than may wait, each with a head of nearly the largest size."""

    async def waiting() -> int:
        config = uvicorn.Config(lambda scope, receive, send: asyncio.sleep(0), interface="asgi3", log_config=None)
        protocol, (ours, theirs) = StrictProtocol(config, ServerState(), {}), socket.socketpair()
        with theirs:
            transport, _ = await asyncio.get_running_loop().connect_accepted_socket(lambda: protocol, ours)
            for _ in range(20):
                protocol.data_received(b"GET / HTTP/1.1\r\nHost: x\r\nX: " + b"a" * 63_000 + b"\r\n\r\n")
            count = len(protocol.pipeline)
            transport.abort()
            await asyncio.sleep(0)
        return count

    assert 1 <= asyncio.run(waiting()) <= 5


def half_sent(address: tuple[str, int], said: bytes) -> socket.socket:
    connection = socket.create_connection(address, timeout=20)
    connection.sendall(said)
    return connection


def test_partial_webhooks_do_not_lock_out_clients_under_low_file_limit(tmp_path: Path) -> None:
    """300 of them against a process that may open 256 files: every signed event gets its 204."""
    command = f"ulimit -n 256; exec {sys.executable} -m tests.support.gateway_process {tmp_path}"
    with (
        subprocess.Popen(["bash", "-c", command], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process,
        ExitStack() as stack,
    ):
        assert process.stdout is not None
        url = process.stdout.readline().split()[0].decode()
        address = (str(urlsplit(url).hostname), int(urlsplit(url).port or 0))
        for _ in range(300):
            stack.enter_context(half_sent(address, HALF_EVENT))
        body = str(EVENT).replace("'", '"').encode()
        target, headers = f"{url}/webhooks/llamaparse/{JOB}", {"LC-Signature": sign(JOB, body)}
        assert [httpx.post(target, content=body, headers=headers).status_code for _ in range(20)] == [204] * 20
        process.communicate()
