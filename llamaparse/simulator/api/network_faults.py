"""ASGI middleware that injects network faults: resets, proxy errors and slow, truncated or lost responses."""

import asyncio
import json
import socket
import struct
import uuid
from dataclasses import dataclass
from typing import Final

from llamaparse.simulator.api.asgi import AsgiApp, Message, Receive, Scope, Send
from llamaparse.simulator.errors import TOO_MANY_REQUESTS, UNAUTHORIZED
from llamaparse.simulator.simulator import Simulator

REQUEST_STATE_KEY: Final = "parsegate.simulator.exchange"
PROXY_PAGE: Final = (
    b"<html>\r\n<head><title>502 Bad Gateway</title></head>\r\n<body>\r\n<center><h1>502 Bad Gateway</h1></center>\r\n"
    b"<hr><center>nginx</center>\r\n</body>\r\n</html>\r\n"
)
RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)
"""SO_LINGER with a timeout of 0, so that closing sends a TCP reset."""


@dataclass
class RequestState:
    """Set `dropped` to close the connection instead of responding."""

    dropped: bool = False


@dataclass(frozen=True)
class Connection:
    """The client's connection, which `server.TransportProtocol` puts into the scope's state."""

    transport: asyncio.Transport
    lost: asyncio.Event

    async def disconnect(self, *, reset: bool) -> None:
        """Close the connection without sending more, either normally or with a TCP reset."""
        if reset:
            sock: socket.socket = self.transport.get_extra_info("socket")
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
            self.transport.abort()
        else:
            self.transport.close()
        await self.lost.wait()


class NetworkFaults:
    """Counts requests under /api and applies network faults to them. Other paths pass through."""

    def __init__(self, app: AsgiApp, simulator: Simulator) -> None:
        self._app = app
        self._simulator = simulator

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or not scope["path"].startswith("/api/"):
            await self._app(scope, receive, send)
            return
        self._simulator.tally.requests += 1
        fires = self._simulator.faults.fires
        if fires("reset"):
            await client_connection(scope).disconnect(reset=True)
        elif fires("html-error"):
            await _send_response(send, 502, b"text/html", PROXY_PAGE)
        elif fires("too-many-requests") or not self._simulator.may_call(scope["method"]):
            self._simulator.tally.answers_429 += 1
            await _send_error(send, *TOO_MANY_REQUESTS)
        elif fires("unauthorized"):
            await _send_error(send, *UNAUTHORIZED)
        else:
            await self._forward(scope, receive, send)

    async def _forward(self, scope: Scope, receive: Receive, send: Send) -> None:
        state = RequestState()
        start: Message = {}
        body = bytearray()

        async def collect(message: Message) -> None:
            if message["type"] == "http.response.start":
                start.update(message)
            else:
                body.extend(message.get("body", b""))

        await self._app({**scope, REQUEST_STATE_KEY: state}, receive, collect)
        if not start:  # the client disconnected before the application responded
            return
        self._simulator.tally.answers_429 += start["status"] == 429
        if state.dropped:
            await client_connection(scope).disconnect(reset=False)
            return
        if self._simulator.faults.fires("slow"):
            await asyncio.sleep(self._simulator.settings.slow_s)
        if body and start["status"] < 300 and self._simulator.faults.fires("truncated-json"):
            del body[len(body) // 2 :]
            start["headers"] = _with_length(start["headers"], len(body))
        await send(start)
        await send({"type": "http.response.body", "body": bytes(body)})


def request_state(scope: Scope) -> RequestState:
    state: RequestState = scope[REQUEST_STATE_KEY]
    return state


def error_body(status: int, detail: object) -> dict[str, object]:
    """Build ``{"detail": ...}``, with a correlation id for a 5xx."""
    return {"detail": detail} | ({"correlation_id": str(uuid.uuid4())} if status >= 500 else {})


def client_connection(scope: Scope) -> Connection:
    connection: Connection = scope["state"]["connection"]
    return connection


def _with_length(headers: list[tuple[bytes, bytes]], length: int) -> list[tuple[bytes, bytes]]:
    kept = [(name, value) for name, value in headers if name.lower() != b"content-length"]
    return [*kept, (b"content-length", str(length).encode())]


async def _send_error(send: Send, status: int, detail: str) -> None:
    await _send_response(send, status, b"application/json", json.dumps(error_body(status, detail)).encode())


async def _send_response(send: Send, status: int, content_type: bytes, body: bytes) -> None:
    headers = _with_length([(b"content-type", content_type)], len(body))
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body})
