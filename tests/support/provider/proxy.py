"""A proxy in front of the simulator that lets a test change requests and responses."""

from __future__ import annotations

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
    """A request, and once it was forwarded its answer.

    Args:
        path: without the query.
        headers: of the request; a change is forwarded.
        asked: the request's JSON, if it has some; a change is forwarded.
        sent: the request's body as it came.
        status: of the answer; if it is set before, nothing is forwarded.
        said: the answer's JSON, if it has some.
        told: headers that the answer gets.
    """

    method: str
    path: str
    headers: dict[str, str]
    asked: Any = None
    sent: bytes = b""
    status: int = 0
    said: Any = None
    told: dict[str, str] = field(default_factory=dict)
    query: str = ""


Hook = Callable[[Exchange], None]


def nothing(each: Exchange) -> None:
    """Leave it as it is."""


@dataclass
class ProxyHooks:
    """Hooks that run on each request (`ask`) and response (`tell`).

    `failed` collects their exceptions, because the client sees only a lost response.
    """

    ask: Hook = nothing
    tell: Hook = nothing
    failed: list[BaseException] = field(default_factory=list)

    def before(self, each: Exchange) -> None:
        """A call has come."""
        self._do(self.ask, each)

    def after(self, each: Exchange) -> None:
        """It is about to be answered."""
        self._do(self.tell, each)

    def _do(self, hook: Hook, each: Exchange) -> None:
        try:
            hook(each)
        except BaseException as error:
            self.failed.append(error)
            raise
        finally:
            close_connection()  # of the server's thread


def once(method: str, path: str, act: Callable[[], None]) -> Hook:
    """Run `act` during the first call with this method and path prefix."""
    came = list[Exchange]()

    def hook(each: Exchange) -> None:
        if not came and each.method == method and each.path.startswith(path):
            came.append(each)
            act()

    return hook


def answering(method: str, path: str, status: int, words: str = "no") -> Hook:
    """Respond to matching calls with a provider-style error, without forwarding them."""

    def hook(each: Exchange) -> None:
        if each.method == method and each.path.startswith(path):
            each.status, each.said = status, {"detail": words}

    return hook


@contextmanager
def provider_proxy(provider_url: str, ask: Hook = nothing, tell: Hook = nothing) -> Iterator[str]:
    """Run the proxy and yield its URL. `ask` may change each request, and `tell` each response."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1  # an answer in two pieces would wait for the first one's acknowledgement

        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            kept = {name: value for name, value in self.headers.items() if name.lower() not in {"host", "connection"}}
            is_json = self.headers.get("Content-Type", "").startswith("application/json")
            each = Exchange(
                self.command, self.path.partition("?")[0], kept, json.loads(body) if is_json else None, body
            )
            each.query = self.path.partition("?")[2]
            ask(each)
            if not each.status:
                self.ask_there(each, json.dumps(each.asked).encode() if is_json else body)
            tell(each)
            content = b"" if each.said is None else json.dumps(each.said).encode()
            self.send_response(each.status)
            for name, value in {"Content-Type": "application/json", **each.told}.items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def ask_there(self, each: Exchange, body: bytes) -> None:
            each.headers["Content-Length"] = str(len(body))
            answer = client.request(each.method, provider_url + self.path, headers=each.headers, content=body)
            each.status, each.said = answer.status_code, answer.json() if answer.content else None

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
