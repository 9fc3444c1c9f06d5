"""A stricter version of uvicorn's HTTP protocol, against request smuggling and unbounded buffering.

- Ambiguous requests are rejected: versions other than 1.0 and 1.1, a missing, repeated or invalid `Host`, or a target
  that is not a path. (The parser itself rejects repeated lengths, unknown encodings and bad chunks.)
- Trailers are ignored, because they arrive after the headers were acted on.
- A malformed request gets one response, after those of earlier requests.
- Headers, trailers and chunk metadata have a size limit, which uvicorn and its parser lack.
- Pipelined requests are limited in number and size, because uvicorn buffers them all.
- An offer to `Upgrade` is ignored. Nothing after that request is read, because a proxy may no longer check it.
- A connection that ends with a response stays open for the rest of an authenticated body.
"""

import re
from types import SimpleNamespace
from typing import Any, Final, NoReturn
from uuid import uuid4

import httptools
import structlog
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from gateway.http.middleware import MAX_DRAINED_BYTES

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
_FRAMING_HEADERS: Final = (b"content-length", b"transfer-encoding")
_ABSOLUTE_URL: Final = re.compile(rb"https?://[^/]", re.IGNORECASE)
_HOST: Final = re.compile(rb"(?:\[[0-9a-f:.]+\]|[0-9a-z._~!$&'()*+,;=%-]*)(?::\d{0,5})?", re.IGNORECASE)


class _Rejected(Exception):
    """Raised from a parser callback, which stops the parser."""


class StrictProtocol(HttpToolsProtocol):
    """A connection that rejects ambiguous and oversized requests."""

    _in_body = False
    _stopped_reading = False
    _offered_upgrade = False
    _closes_after_body = False
    _unparsed_bytes = 0
    """Bytes received since the last complete head, body chunk or request."""
    _pipelined_bytes = 0
    """Bytes received since the pipeline was last empty."""
    _error_status = BAD_REQUEST
    """The status for the request at which the parser stops."""
    _final_status: bytes | None = None
    _valid_host: bytes | None = None
    """The last `Host` that was accepted. Requests on one connection repeat it."""

    def data_received(self, data: bytes | memoryview) -> None:
        if self._stopped_reading:
            return
        self._unparsed_bytes += len(data)
        self._pipelined_bytes = len(data) + (self._pipelined_bytes if self.pipeline else 0)
        self._unset_keepalive_if_required()
        try:
            self.parser.feed_data(data)
        except httptools.HttpParserUpgrade as offer:
            self._ignore_upgrade(after_head=bytes(data[offer.args[0] :]))
        except httptools.HttpParserError:
            if not self._stopped_reading:
                self.reject(self._error_status)
        if self._unparsed_bytes > MAX_HEAD_BYTES and not self._stopped_reading:
            self.reject(HEAD_TOO_LARGE)
        elif self._in_body and self._is_last_request:
            self._defer_close()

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
        if self._closes_after_body:
            self._close(None)
            self._ignore_later_bytes()

    def on_response_complete(self) -> None:
        if self._final_status is not None and not self.pipeline:
            self._close(self._final_status)
        else:
            super().on_response_complete()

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

    def _ignore_upgrade(self, after_head: bytes) -> None:
        """Read the body of a request that offers an upgrade, and make it the connection's last request.

        The parser has ended the request at its head, but the application has not seen that yet. A second parser gets
        only the headers that frame the body, so it applies the usual checks. It has no callback that starts a request.
        """
        self._offered_upgrade = True
        self._in_body = self.cycle.more_body = True
        self.cycle.message_event.clear()
        self.cycle.keep_alive = False
        # Older versions of uvicorn close without saying so.
        self.cycle.default_headers = [*self.cycle.default_headers, (b"connection", b"close")]

        def end_body() -> None:
            self.on_message_complete()
            self._ignore_later_bytes()

        self.parser = httptools.HttpRequestParser(SimpleNamespace(on_body=self.on_body, on_message_complete=end_body))
        framing = b"".join(b"%s: %s\r\n" % header for header in self.headers if header[0] in _FRAMING_HEADERS)
        self.data_received(b"POST / HTTP/1.1\r\n%s\r\n" % framing)
        self.data_received(after_head)

    def _ignore_later_bytes(self) -> NoReturn:
        self._stopped_reading = True
        raise _Rejected

    @property
    def _is_last_request(self) -> bool:
        return not (self.cycle.keep_alive and self.parser.should_keep_alive())

    def _defer_close(self) -> None:
        """Keep uvicorn from closing while the body arrives. That would reset the connection, and lose the response."""

        def close() -> None:
            # A client that only offered an upgrade did not ask to close, so it gets the time that others get.
            may_finish = MAX_DRAINED_BYTES in self.scope or self._offered_upgrade
            if may_finish and self._in_body and self.cycle.response_complete:
                self._closes_after_body = True
            else:
                self.transport.close()

        transport: Any = SimpleNamespace(write=self.transport.write, is_closing=self.transport.is_closing, close=close)
        self.cycle.transport = transport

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
