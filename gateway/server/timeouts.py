"""Adds timeouts and a connection limit to the HTTP protocol, so that slow clients cannot lock others out.

uvicorn limits only the idle time between requests. Here headers and bodies must also arrive in time. At the connection
limit, the connection that has stalled longest is closed. A request that is being processed is never evicted. A lagging
authenticated upload is evicted only if its token has more of them than there are idle connections.

Many clients read a response only after sending the whole body. So after an early response, the rest of an
authenticated body is discarded under the same timeouts as an upload. Other bodies get only a few seconds.
"""

import asyncio
import resource
from collections import Counter
from dataclasses import dataclass
from typing import Final, Literal
from uuid import UUID

from gateway.http.connection import CONNECTION_LIMIT, MAX_CONNECTIONS
from gateway.http.middleware import MAX_DRAINED_BYTES, ON_AUTHENTICATED
from gateway.server.strict_http import REQUEST_TIMEOUT, StrictProtocol

MIN_CONNECTIONS: Final = 16
AUTHENTICATED_PATHS: Final = (
    "/v1/",
    "/api/v1/beta/",
    "/api/v2/",
    "/api/parsing/",
    "/api/v1/parsing/",
    "/dashboard/jobs",
    "/process",
)
"""Under these paths a body is read only after authentication."""

CHECK_OFFSETS: Final = 50
"""The number of moments per interval over which the connections' checks are spread."""

_Phase = Literal["head", "body", "response", "drain", "idle"]
"""What a connection waits for: headers, a body, the response, the rest of an answered body, or the next request."""


@dataclass(frozen=True)
class ConnectionLimits:
    """Connection limits and timeouts.

    Args:
        connections: how many may be open at once.
        head_s: from connecting, or the first header byte, to the last header byte.
        body_s: for a body. An authenticated upload gains a second per `bytes_per_s` received.
        silent_s: between two bytes of a body.
        drain_s: for the rest of a body after its response, if it is too large or not authenticated.
        unread_s: for a client that reads none of its response.
        idle_s: between two requests.
        check_interval_s: between two timeout checks.
    """

    connections: int = MAX_CONNECTIONS
    head_s: float = 8.0
    body_s: float = 8.0
    silent_s: float = 8.0
    bytes_per_s: int = 16 * 1024
    drain_s: float = 5.0
    unread_s: float = 30.0
    idle_s: float = 30.0
    check_interval_s: float = 1.0


def default_limits() -> ConnectionLimits:
    """Allow as many connections as half of the process's open-file limit."""
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    half = MAX_CONNECTIONS if files == resource.RLIM_INFINITY else files // 2
    return ConnectionLimits(connections=max(MIN_CONNECTIONS, min(half, MAX_CONNECTIONS)))


class TimeoutProtocol(StrictProtocol):
    """A connection that enforces `ConnectionLimits`."""

    limits: ConnectionLimits
    _phase: _Phase = "head"
    _phase_started: float
    _last_byte: float
    _in_head = False
    _received = 0
    _next_check: asyncio.TimerHandle
    _unread = 0
    """Response bytes that were still buffered at the last check."""
    _unread_since = 0.0
    """When the client last read any of them."""
    _behind_since = 0.0
    """When the write buffer was last empty at a check."""
    token_id: UUID | None = None
    """The token that last authenticated a request on this connection."""

    @property
    def is_evictable(self) -> bool:
        """Whether the connection is idle or stalled, and is not an authenticated upload that awaits its response."""
        now, grace_s = self.loop.time(), self.limits.drain_s
        does_not_read = self.flow.write_paused and now - self._unread_since > grace_s
        # Large responses require a token. Public ones can be read within seconds.
        reads_slowly = self._unread > 0 and now - self._behind_since > grace_s and self.token_id is None
        is_needed = self._phase == "response" or (self.is_upload and not self.cycle.response_complete)
        is_waiting = not is_needed and not self.transport.is_closing()
        return does_not_read or reads_slowly or is_waiting

    @property
    def is_upload(self) -> bool:
        """Whether a body is arriving for a request that is authenticated or about to be rejected."""
        return self._phase == "body" and self._requires_token and not self.transport.is_closing()

    @property
    def waiting_since(self) -> float:
        """The loop time since which the client has stalled. It advances while an upload keeps the minimum rate."""
        return self._phase_started + (self._received / self.limits.bytes_per_s if self.is_upload else 0)

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._enter("head")
        self._behind_since = self._phase_started
        # Stagger the checks, so that hundreds of connections do not time out at once and block the loop.
        first_check_s = self.limits.check_interval_s * (1 + len(self.connections) % CHECK_OFFSETS) / CHECK_OFFSETS
        self._next_check = self.loop.call_later(first_check_s, self._check_timeouts)
        if len(self.connections) > self.limits.connections:
            self._evict_one()

    def connection_lost(self, exc: Exception | None) -> None:
        self._next_check.cancel()
        super().connection_lost(exc)

    def on_message_begin(self) -> None:
        super().on_message_begin()
        self._in_head = True
        if self._phase == "idle":
            self._enter("head")

    def on_headers_complete(self) -> None:
        super().on_headers_complete()
        self.scope[ON_AUTHENTICATED] = self._on_authenticated  # type: ignore[typeddict-unknown-key]
        self.scope[CONNECTION_LIMIT] = self.limits.connections  # type: ignore[typeddict-unknown-key]
        self._in_head = False
        if self._phase != "response":  # otherwise it is pipelined behind an unanswered request
            self._received = 0
            self._enter("body")

    def on_body(self, body: bytes) -> None:
        super().on_body(body)
        self._received += len(body)
        self._last_byte = self.loop.time()

    def on_message_complete(self) -> None:
        super().on_message_complete()
        self._enter("idle" if self.cycle.response_complete else "response")

    def on_response_complete(self) -> None:
        if self.pipeline or self._stopped_reading or self.transport.is_closing():
            super().on_response_complete()
        else:
            # uvicorn would also start an idle timer for every request. The periodic check does that job.
            self.flow.resume_reading()
        if not self.cycle.response_complete:  # the next pipelined request starts
            self._received = 0
            self._enter("body" if self.cycle.more_body else "response")
        elif self._phase == "response":
            self._enter("idle")
        else:
            self._limit_answered_body()

    def _ignore_upgrade(self, after_head: bytes) -> None:
        if not self.pipeline:
            self._enter("body")
        super()._ignore_upgrade(after_head)

    def _limit_answered_body(self) -> None:
        """Shorten the time for the rest of an answered body, unless it is authenticated and within the size limit."""
        if self._phase != "body" or not self.cycle.response_complete:
            return
        # Not `token_id`, which may be an earlier request's: a proxy shares its connections.
        max_bytes = self.scope.get(MAX_DRAINED_BYTES)
        declared = float(dict(self.headers).get(b"content-length", 0))  # `int` refuses thousands of leading zeros.
        if not isinstance(max_bytes, int) or max(declared, self._received) > max_bytes:
            self._enter("drain")

    @property
    def _requires_token(self) -> bool:
        return str(self.scope["path"]).startswith(AUTHENTICATED_PATHS)

    def _on_authenticated(self, token_id: UUID) -> None:
        self.token_id = token_id

    def _enter(self, phase: _Phase) -> None:
        # Part of a pipelined request's headers may have arrived already.
        self._phase, self._phase_started = "head" if phase == "idle" and self._in_head else phase, self.loop.time()
        self._last_byte = self._phase_started

    def _evict_one(self) -> None:
        others = [other for other in self.connections if isinstance(other, TimeoutProtocol) and other is not self]
        waiting = [other for other in others if other.is_evictable]
        # Spare uploads that keep the minimum rate or are paused by the server.
        now, uploads = self.loop.time(), [other for other in others if other.is_upload and not other.flow.read_paused]
        uploads = [other for other in uploads if other.waiting_since < now]
        for token_id, count in Counter(other.token_id for other in uploads).most_common(1):
            if count > len(waiting):
                waiting = [other for other in uploads if other.token_id == token_id]
        min(waiting, key=lambda other: other.waiting_since, default=self).transport.abort()

    def _check_timeouts(self) -> None:
        self._next_check = self.loop.call_later(self.limits.check_interval_s, self._check_timeouts)
        unread, now = self.transport.get_write_buffer_size(), self.loop.time()
        if unread < self._unread or not self._unread:
            self._unread_since = now
        if not unread:
            self._behind_since = now
        self._unread = unread
        if unread and now - self._unread_since > self.limits.unread_s:
            self.transport.abort()
        if self.transport.is_closing():
            return
        self._limit_answered_body()
        if self.flow.read_paused:  # the server is the slow side
            self._phase_started += self.limits.check_interval_s
            self._last_byte = self.loop.time()
        elif self.loop.time() - self.waiting_since > self._allowed_s() or self._is_silent:
            self._time_out()

    @property
    def _is_silent(self) -> bool:
        return self._phase == "body" and self.loop.time() - self._last_byte > self.limits.silent_s

    def _allowed_s(self) -> float:
        match self._phase:
            case "head":
                return self.limits.head_s
            case "body":
                return self.limits.body_s
            case "drain":
                return self.limits.drain_s
            case "idle":
                return self.limits.idle_s
            case "response":
                return float("inf")

    def _time_out(self) -> None:
        if self._phase in {"head", "body"}:
            self.reject(REQUEST_TIMEOUT)
        else:
            self.transport.close()
