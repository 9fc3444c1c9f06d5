"""uvicorn's HTTP protocol with patience that ends, so that half-sent requests can't lock everybody out.

uvicorn limits only the pause between requests. Here a head and a body must arrive in time as well, and when too many
connections are open, the one that has kept us waiting longest makes room for the new one. A request that is being
worked on is never closed for another's sake. One that is uploaded with a token in force is only if that token has more
of them than there are connections that do nothing: so no token keeps everybody out.
"""

from __future__ import annotations

import asyncio
import resource
from collections import Counter
from dataclasses import dataclass
from typing import Final, Literal
from uuid import UUID

from gateway.http.middleware import ON_AUTHENTICATED
from gateway.server.strict_http import REQUEST_TIMEOUT, StrictProtocol

MAX_CONNECTIONS: Final = 1024
MIN_CONNECTIONS: Final = 16
AUTHENTICATED_PATHS: Final = (
    "/v1/",
    "/api/v1/beta/",
    "/api/v2/",
    "/api/parsing/",
    "/api/v1/parsing/",
    "/dashboard/jobs",
)
"""Below these paths a body is read only from who has shown a token in force: others are answered before."""

CHECK_OFFSETS: Final = 50
"""Over how many moments the looks at connections are spread."""

_Phase = Literal["head", "body", "answer", "rest", "pause"]
"""What a connection waits for: a head, a body, our answer, the rest of a body that was answered already, or nothing."""


@dataclass(frozen=True)
class ConnectionLimits:
    """How long a connection may let us wait.

    Args:
        connections: how many may be open at once.
        head_s: from the connection, or the head's first byte, to the head's last.
        body_s: for a body, and a second more for each `bytes_per_s` that have come. An event gets no more than this.
        silent_s: for the next byte of a body, however fast it came before.
        rest_s: for what still comes of a body after its answer.
        unread_s: for who reads nothing of an answer.
        pause_s: between two requests.
        look_s: between two looks at a connection.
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
    """As many connections as half of the files that this process may open."""
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    half = MAX_CONNECTIONS if files == resource.RLIM_INFINITY else files // 2
    return ConnectionLimits(connections=max(MIN_CONNECTIONS, min(half, MAX_CONNECTIONS)))


class TimeoutProtocol(StrictProtocol):
    """A connection."""

    limits: ConnectionLimits
    _phase: _Phase = "head"
    _phase_started: float
    _last_byte: float
    _in_head = False
    _received = 0
    _next_check: asyncio.TimerHandle
    _unread = 0
    """Bytes of answers that waited to be read at the last look."""
    _unread_since = 0.0
    """Since when nothing of them was."""
    _behind_since = 0.0
    """Since when something of them waited at every look."""
    token_id: UUID | None = None
    """The token in force that a request on it had."""

    @property
    def is_evictable(self) -> bool:
        """True if it does nothing but let us wait, and shows no token."""
        now, grace_s = self.loop.time(), self.limits.drain_s
        does_not_read = self.flow.write_paused and now - self._unread_since > grace_s
        # Who may have a large answer has shown a token: what is public is read within seconds.
        reads_slowly = self._unread > 0 and now - self._behind_since > grace_s and self.token_id is None
        is_waiting = self._phase != "answer" and not self.is_upload and not self.transport.is_closing()
        return does_not_read or reads_slowly or is_waiting

    @property
    def is_upload(self) -> bool:
        """True while a body comes of who has shown a token, or is about to be refused."""
        return self._phase == "body" and self._requires_token and not self.transport.is_closing()

    @property
    def waiting_since(self) -> float:
        """Since when it lets us wait; the loop's time. An upload does not for as long as it keeps its pace."""
        return self._phase_started + (self._received / self.limits.bytes_per_s if self.is_upload else 0)

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._enter("head")
        self._behind_since = self._phase_started
        # Those who came together are not given up together: the others would wait while hundreds are answered.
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
        if self._phase == "pause":
            self._enter("head")

    def on_headers_complete(self) -> None:
        super().on_headers_complete()
        self.scope[ON_AUTHENTICATED] = self._on_authenticated  # type: ignore[typeddict-unknown-key]
        self._in_head = False
        if self._phase != "answer":  # else it was sent ahead, and waits for the answer before it
            self._received = 0
            self._enter("body")

    def on_body(self, body: bytes) -> None:
        super().on_body(body)
        self._received += len(body)
        self._last_byte = self.loop.time()

    def on_message_complete(self) -> None:
        super().on_message_complete()
        self._enter("pause" if self.cycle.response_complete else "answer")

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if not self.cycle.response_complete:  # the next one, sent ahead, begins
            self._received = 0
            self._enter("body" if self.cycle.more_body else "answer")
        elif self._phase in {"answer", "body"}:
            self._enter("pause" if self._phase == "answer" else "rest")

    @property
    def _requires_token(self) -> bool:
        return str(self.scope["path"]).startswith(AUTHENTICATED_PATHS)

    def _on_authenticated(self, token_id: UUID) -> None:
        self.token_id = token_id

    def _enter(self, phase: _Phase) -> None:
        # Half a head may have been sent ahead.
        self._phase, self._phase_started = "head" if phase == "pause" and self._in_head else phase, self.loop.time()
        self._last_byte = self._phase_started

    def _evict_one(self) -> None:
        others = [other for other in self.connections if isinstance(other, TimeoutProtocol) and other is not self]
        waiting = [other for other in others if other.is_evictable]
        # Who keeps the pace, or waits for us, lets nobody wait.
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
        if self.flow.read_paused:  # we are the slow ones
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
            case "rest":
                return self.limits.drain_s
            case "pause":
                return self.limits.idle_s
            case "answer":
                return float("inf")

    def _time_out(self) -> None:
        if self._phase in {"head", "body"}:
            self.reject(REQUEST_TIMEOUT)
        else:
            self.transport.close()
