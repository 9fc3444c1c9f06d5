"""A proxy in front of the simulator that lets a test change requests and responses."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final

import httpx

from models.db.database import close_connection

FILES: Final = "/api/v1/beta/files"
PARSE: Final = "/api/v2/parse"
"""Where the provider's files and jobs are."""


@dataclass
class Exchange:
    """A request and, once it has been forwarded, its response.

    Args:
        path: without the query.
        headers: of the request; a change is forwarded.
        request_json: the request's JSON, if any. A change is forwarded.
        sent: the request's body as it seen.
        status: the response's status. If a request hook sets it, the request is not forwarded.
        response_json: the response's JSON, if any.
        response_headers: headers to add to the response.
    """

    method: str
    path: str
    headers: dict[str, str]
    request_json: Any = None
    sent: bytes = b""
    status: int = 0
    response_json: Any = None
    response_headers: dict[str, str] = field(default_factory=dict)
    query: str = ""


Hook = Callable[[Exchange], None]


def nothing(exchange: Exchange) -> None:
    """A hook that changes nothing."""


@dataclass
class ProxyHooks:
    """Hooks that run on each request (`on_request`) and response (`on_response`).

    `failed` collects their exceptions, because the client sees only a lost response.
    """

    on_request: Hook = nothing
    on_response: Hook = nothing
    failed: list[BaseException] = field(default_factory=list)

    def before(self, exchange: Exchange) -> None:
        """Run the request hook."""
        self._do(self.on_request, exchange)

    def after(self, exchange: Exchange) -> None:
        """Run the response hook."""
        self._do(self.on_response, exchange)

    def _do(self, hook: Hook, exchange: Exchange) -> None:
        try:
            hook(exchange)
        except BaseException as error:
            self.failed.append(error)
            raise
        finally:
            close_connection()  # of the server's thread


def once(method: str, path: str, act: Callable[[], None]) -> Hook:
    """Run `act` during the first call with this method and path prefix."""
    seen = list[Exchange]()

    def hook(exchange: Exchange) -> None:
        if not seen and exchange.method == method and exchange.path.startswith(path):
            seen.append(exchange)
            act()

    return hook


def answering(method: str, path: str, status: int, detail: str = "no") -> Hook:
    """Respond to matching calls with a provider-style error, without forwarding them."""

    def hook(exchange: Exchange) -> None:
        if exchange.method == method and exchange.path.startswith(path):
            exchange.status, exchange.response_json = status, {"detail": detail}

    return hook


@contextmanager
def provider_proxy(provider_url: str, on_request: Hook = nothing, on_response: Hook = nothing) -> Iterator[str]:
    """Run the proxy and yield its URL. `on_request` may change each request, and `on_response` each response."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1  # a response in two packets would wait for the first one's acknowledgement

        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            kept = {name: value for name, value in self.headers.items() if name.lower() not in {"host", "connection"}}
            is_json = self.headers.get("Content-Type", "").startswith("application/json")
            exchange = Exchange(
                self.command, self.path.partition("?")[0], kept, json.loads(body) if is_json else None, body
            )
            exchange.query = self.path.partition("?")[2]
            on_request(exchange)
            if not exchange.status:
                self.call_provider(exchange, json.dumps(exchange.request_json).encode() if is_json else body)
            on_response(exchange)
            content = b"" if exchange.response_json is None else json.dumps(exchange.response_json).encode()
            self.send_response(exchange.status)
            for name, value in {"Content-Type": "application/json", **exchange.response_headers}.items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def call_provider(self, exchange: Exchange, body: bytes) -> None:
            exchange.headers["Content-Length"] = str(len(body))
            answer = client.request(exchange.method, provider_url + self.path, headers=exchange.headers, content=body)
            exchange.status, exchange.response_json = answer.status_code, answer.json() if answer.content else None

        do_GET = do_POST = do_DELETE = forward  # noqa: N815 - the base class calls them

        def log_message(self, format: str, *args: Any) -> None:
            """Nothing."""

    client = httpx.Client(timeout=30)
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever, args=(0.05,))
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
        client.close()
