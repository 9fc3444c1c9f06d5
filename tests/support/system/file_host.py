"""A web server on loopback whose files a test can change, and which answers conditional requests."""

import hashlib
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self

LONG_AGO = "Mon, 04 Jan 2021 10:00:00 GMT"
_VALIDATORS = ("ETag", "Last-Modified")


@dataclass(frozen=True)
class Answer:
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    status: int = 200


def stored(body: bytes | str, media_type: str = "text/plain", **headers: str | None) -> Answer:
    """A file with a strong ETag. A header's name has ``_`` for ``-``, and None leaves it out."""
    raw = body.encode() if isinstance(body, str) else body
    fields: dict[str, str | None] = {"Content-Type": media_type, "ETag": f'"{hashlib.sha256(raw).hexdigest()}"'}
    fields |= {name.replace("_", "-"): value for name, value in headers.items()}
    return Answer(raw, {name: value for name, value in fields.items() if value is not None})


def redirect(location: str, **headers: str) -> Answer:
    return Answer(headers={"Location": location} | headers, status=302)


class _Server(ThreadingHTTPServer):
    request_queue_size = 64


class FileHost:
    """Serves `files` by path. One may be a function of the request's headers.

    Attributes:
        statuses: of each response so far.
        max_at_once: the most requests that it had open at one time.
    """

    def __init__(self, delay_s: float = 0.0) -> None:
        self.files: dict[str, Answer | Callable[..., Answer]] = {}
        self.statuses: list[int] = []
        self.sent_bytes = 0
        self.max_at_once = 0
        self.delay_s = delay_s
        self._open = 0
        self._lock = threading.Lock()
        host = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                answer = host._answer(self.path.partition("?")[0], self.headers)
                self.send_response(answer.status)
                for name, value in {"Content-Length": str(len(answer.body)), **answer.headers}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(answer.body)

            def log_message(self, *_: object) -> None:
                pass

        self._server = _Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def _answer(self, path: str, headers: Message) -> Answer:
        with self._lock:
            self._open += 1
            self.max_at_once = max(self.max_at_once, self._open)
        time.sleep(self.delay_s)
        with self._lock:
            self._open -= 1
            file = self.files.get(path, Answer(status=404))
            answer = file(headers) if callable(file) else file
            if answer.status == 200 and _is_known(answer, headers):
                validators = {name: value for name, value in answer.headers.items() if name in _VALIDATORS}
                answer = Answer(headers=validators, status=304)
            self.statuses.append(answer.status)
            self.sent_bytes += len(answer.body)
        return answer

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, args=(0.01,), name="file host").start()
        return self

    def __exit__(self, *exception: object) -> None:
        self._server.shutdown()
        self._server.server_close()


def _is_known(answer: Answer, headers: Message) -> bool:
    if "If-None-Match" in headers:
        return headers["If-None-Match"] == answer.headers.get("ETag")
    return headers.get("If-Modified-Since", "") == answer.headers.get("Last-Modified")
