"""A stricter version of uvicorn's HTTP protocol, against request smuggling and unbounded buffering.

- Ambiguous requests are rejected: versions other than 1.0 and 1.1, a missing, repeated or invalid `Host`, or a target
  that is not a path. (The parser itself rejects repeated lengths, unknown encodings and bad chunks.)
- Trailers are ignored, because they arrive after the headers were acted on.
- A malformed request gets one response, after those of earlier requests.
- Headers, trailers and chunk metadata have a size limit, which uvicorn and its parser lack.
- Pipelined requests are limited in number and size, because uvicorn buffers them all.
- `Upgrade` is not supported, and nothing after such a request is read.
"""

from __future__ import annotations

import re
from typing import Final, NoReturn
from uuid import uuid4

import structlog
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)

MAX_HEAD_BYTES: Final = 64 * 1024
"""Limits the request line and headers, and also trailers and chunk metadata."""
MAX_HEADERS: Final = 256
"""Tiny headers take twenty times their size in memory."""
MAX_PIPELINED: Final = 256
"""Requests per connection that wait for an earlier response (RFC 9112, 9.3.2)."""
MAX_PIPELINED_BYTES: Final = 256 * 1024

BAD_REQUEST: Final = b"400 Bad Request"
TOO_MANY_REQUESTS: Final = b"429 Too Many Requests"
HEAD_TOO_LARGE: Final = b"431 Request Header Fields Too Large"
REQUEST_TIMEOUT: Final = b"408 Request Timeout"
_EMPTY_RESPONSE: Final = b"HTTP/1.1 %s\r\nconnection: close\r\ncontent-length: 0\r\ncorrelation-id: %s\r\n\r\n"

_VERSIONS: Final = ("1.0", "1.1")
_ABSOLUTE_URL: Final = re.compile(rb"https?://[^/]", re.IGNORECASE)
_HOST: Final = re.compile(rb"(?:\[[0-9a-f:.]+\]|[0-9a-z._~!$&'()*+,;=%-]*)(?::\d{0,5})?", re.IGNORECASE)


class _Rejected(Exception):
    """Raised from a parser callback, which makes the parser treat the request as malformed."""


class StrictProtocol(HttpToolsProtocol):
    """A connection that rejects ambiguous and oversized requests."""

    _in_body = False
    _stopped_reading = False
    _unparsed_bytes = 0
    """Bytes received since the last complete head, body chunk or request."""
    _pipelined_bytes = 0
    """Bytes received since the pipeline was last empty."""
    _error_status = BAD_REQUEST
    """The status for the request at which the parser stops."""
    _final_status: bytes | None = None
    _valid_host: bytes | None = None
    """The last `Host` that was accepted. Requests on one connection repeat it."""

    def data_received(self, data: bytes) -> None:
        if self._stopped_reading:
            return
        self._unparsed_bytes += len(data)
        self._pipelined_bytes = len(data) + (self._pipelined_bytes if self.pipeline else 0)
        super().data_received(data)
        if self._unparsed_bytes > MAX_HEAD_BYTES and not self._stopped_reading:
            self.reject(HEAD_TOO_LARGE)

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._in_body:
            return
        if len(self.headers) >= MAX_HEADERS:
            self._stop_reading(HEAD_TOO_LARGE)
        super().on_header(name, value)

    def on_headers_complete(self) -> None:
        self._check_head()
        if len(self.pipeline) >= MAX_PIPELINED or (self.pipeline and self._pipelined_bytes > MAX_PIPELINED_BYTES):
            self._stop_reading(TOO_MANY_REQUESTS)
        super().on_headers_complete()
        self._in_body, self._unparsed_bytes = True, 0

    def on_body(self, body: bytes) -> None:
        super().on_body(body)
        self._unparsed_bytes = 0

    def on_message_complete(self) -> None:
        super().on_message_complete()
        self._in_body, self._unparsed_bytes = False, 0

    def on_response_complete(self) -> None:
        if self._final_status is not None and not self.pipeline:
            self._close(self._final_status)
        else:
            super().on_response_complete()

    def send_400_response(self, msg: str) -> None:
        self.reject(self._error_status)

    def reject(self, status: bytes) -> None:
        """Respond to the request being read with `status`, after any earlier responses, and close the connection."""
        self._stopped_reading = True
        # `cycle` is None before the first request, despite its annotation.
        is_responding = self.cycle is not None and not self.cycle.response_complete  # type: ignore[redundant-expr]
        if self._in_body and not self.pipeline:
            # The application is already handling this request.
            self.cycle.disconnected = True
            self.cycle.message_event.set()
            self._close(None if self.cycle.response_started else status)
        elif is_responding:
            if self._in_body:
                self.pipeline.popleft()
            self._final_status = status
        else:
            self._close(status)

    def _stop_reading(self, status: bytes) -> NoReturn:
        self._error_status = status
        raise _Rejected

    def _close(self, status: bytes | None) -> None:
        if not self.transport.is_closing():
            if status is not None:
                correlation_id = str(uuid4())
                log.info("request", status=int(status[:3]), correlation_id=correlation_id)
                self.transport.write(_EMPTY_RESPONSE % (status, correlation_id.encode()))
            self.transport.close()

    def _unsupported_upgrade_warning(self) -> None:
        """Stop reading after an `Upgrade` request, because the parser treats all further bytes as the new protocol."""
        self._stopped_reading = True
        self.cycle.keep_alive = False

    def _check_head(self) -> None:
        version, method = self.parser.get_http_version(), self.parser.get_method()
        is_target = (
            self.url.startswith(b"/") or _ABSOLUTE_URL.match(self.url) or (method, self.url) == (b"OPTIONS", b"*")
        )
        if version not in _VERSIONS or method == b"CONNECT" or not is_target:
            raise _Rejected
        size, has_host = len(self.url), False
        for name, value in self.headers:
            size += len(name) + len(value)
            if name == b"host":
                if has_host or (value != self._valid_host and not _HOST.fullmatch(value)):
                    raise _Rejected
                has_host = True
                self._valid_host = value
        if not has_host and version != "1.0":
            raise _Rejected
        # A head that arrives in one piece escapes the check in `data_received`.
        if size > MAX_HEAD_BYTES:
            self._stop_reading(HEAD_TOO_LARGE)
