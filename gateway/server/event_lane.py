"""The provider's events that come whole and are right are taken in here, without a way through uvicorn and Falcon.

That way costs several times what taking an event in does (decision 0034). The lane knows one form of request and one
answer: whatever differs in the least, and whatever is not made safe at once, goes the whole way from its first byte, so
that nothing is let in or refused here that would not be there.

What comes in one turn of the loop is worked on together, step by step: the same step many times over costs half of what
the steps of one event after another do.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from functools import lru_cache, partial
from itertools import zip_longest
from typing import Final

from domain.ids import UUID_TEXT
from domain.wire.signatures import EVENT_ROUTE, LC_SIGNATURE_PATTERN
from gateway.app import webhook_intake
from gateway.dependencies import Dependencies
from gateway.http.middleware import SECURITY_HEADERS, RequestLog, trace_id_of
from gateway.server.strict_http import HOST
from gateway.server.timeouts import ConnectionLimits, TimeoutProtocol
from gateway.webhooks.intake import Asked, WebhookIntake

MOST: Final = 16
"""Events that are worked on together: the broker is at the first ones while the next ones are read."""
WAIT_S: Final = 0.02
"""How long the rest of a request is waited for: clients send head and body apart, one right after the other."""
MOST_BYTES: Final = 16 * 1024
"""Of what is looked at here; events have some hundred."""

_BEGINNING, _END = (part.encode() for part in f"POST {EVENT_ROUTE}".split("{job_id}"))
_LINE: Final = re.compile(_BEGINNING + rb"(" + UUID_TEXT.pattern.encode() + rb")" + _END + rb" HTTP/1\.1\r\n")
_SIGNATURE: Final = re.compile(rb"\r\n(?i:lc-signature):[\t ]*(" + LC_SIGNATURE_PATTERN.encode() + rb")\r\n")
_HEADERS: Final = re.compile(rb"(?:[!#$%&'*+.^_`|~0-9A-Za-z-]+:[\t\x20-\x7e]*\r\n)+")
_ODD: Final = frozenset({b"expect", b"te", b"trailer", b"transfer-encoding", b"upgrade"})
"""Headers that change how a request is read, or answered."""
_SECURITY: Final = b"".join(f"{name.lower()}: {value}\r\n".encode() for name, value in SECURITY_HEADERS.items())


def read_request(data: bytes) -> tuple[Asked, int] | None:
    """The one request that `data` is, or begins, and how many bytes are missing; None if it is anything else."""
    line, end = _LINE.match(data), data.find(b"\r\n\r\n")
    signature = None if line is None or end < 0 else _SIGNATURE.search(data, line.end() - 2, end + 2)
    if line is None or signature is None:
        return None
    # Without its signature the head of one event is most often that of another one.
    said = _read_headers(data[line.end() : signature.start(1)] + data[signature.end(1) : end + 2])
    if said is None:
        return None
    length, request_id = said
    body = data[end + 4 :]
    missing = length - len(body)
    return None if missing < 0 else (Asked(line[1].decode(), signature[1], body, request_id), missing)


@lru_cache(maxsize=256)
def _read_headers(headers: bytes) -> tuple[int, str] | None:
    """The body's length and the correlation id, by headers whose signature was cut out; None if any of them is odd."""
    if not _HEADERS.fullmatch(headers):
        return None
    lines = headers.split(b"\r\n")[:-1]
    said = {name.lower(): value.lstrip(b"\t ") for name, _, value in [line.partition(b":") for line in lines]}
    length = said.get(b"content-length", b"")
    if len(said) != len(lines) or not _ODD.isdisjoint(said) or not length.isdigit() or len(length) > 5:
        return None
    if said.get(b"lc-signature") != b"" or not HOST.fullmatch(said.get(b"host", b"\0")):
        return None
    if said.get(b"connection", b"keep-alive").lower() != b"keep-alive":
        return None
    request_id = said.get(b"correlation-id", b"").decode().lower()
    if request_id and not UUID_TEXT.fullmatch(request_id):
        return None
    return int(length), request_id or trace_id_of({"headers": list(said.items())}) or ""


class Lane:
    """Takes in what comes in one turn of the loop."""

    def __init__(self, events: WebhookIntake, log: RequestLog) -> None:
        self._events, self._log = events, log
        self._arrived: list[tuple[EventProtocol, bytes]] = []

    def enter(self, connection: EventProtocol, data: bytes) -> None:
        """Work on what came over a connection, soon."""
        if not self._arrived:
            asyncio.get_running_loop().call_soon(self._take)
        self._arrived.append((connection, data))

    def _take(self) -> None:
        arrived, self._arrived = self._arrived[:MOST], self._arrived[MOST:]
        if self._arrived:
            asyncio.get_running_loop().call_soon(self._take)
        started, whole = self._log.monotonic(), list[tuple[EventProtocol, bytes, Asked]]()
        for (connection, data), found in zip(arrived, [read_request(data) for _, data in arrived], strict=True):
            if found is None:
                connection.go_the_whole_way(data)
            elif found[1]:
                connection.wait_for_the_rest(data, found[1])
            else:
                whole.append((connection, data, found[0]))
        begun, ids = list[tuple[EventProtocol, bytes, str]](), list[str | None]()
        try:
            ids.extend(self._events.begin([asked for _, _, asked in whole], partial(self._taken, begun, started)))
        finally:
            # Whatever happens: nobody is left without an answer.
            for (connection, data, _), request_id in zip_longest(whole, ids):
                if request_id is None:
                    connection.go_the_whole_way(data)
                else:
                    begun.append((connection, data, request_id))

    def _taken(self, begun: Sequence[tuple[EventProtocol, bytes, str]], started: float, are_safe: bool) -> None:
        if not are_safe:
            for connection, data, _ in begun:
                connection.go_the_whole_way(data)
            return
        usual = begun[0][0].usual_answer() if begun else b""
        for connection, _, request_id in begun:
            connection.answer(usual, request_id)
        for connection, _, _ in begun:
            connection.go_on()
        if begun:
            self._log.write_all("POST", EVENT_ROUTE, 204, started, None, [request_id for _, _, request_id in begun])


def lane_of(dependencies: Dependencies) -> Lane:
    """The gateway's."""
    return Lane(webhook_intake(dependencies), RequestLog(dependencies.monotonic, dependencies.times))


def protocol_with(patience: ConnectionLimits, lane: Lane | None) -> type[EventProtocol]:
    """The protocol class for a server with this patience; without a lane every request goes the whole way."""

    class OfServer(EventProtocol):
        pass

    OfServer.limits, OfServer.lane = patience, lane
    return OfServer


class EventProtocol(TimeoutProtocol):
    """A connection."""

    lane: Lane | None = None
    _is_taken = False
    """While the lane has a request of it."""
    _held = b""
    """What came of a request whose rest is waited for, or what came after the one that the lane has."""
    _missing = 0
    """Bytes of that rest."""
    _waiting: asyncio.TimerHandle | None = None
    _closes = False

    def data_received(self, data: bytes) -> None:
        if self._is_taken:
            # Sent ahead: it has its turn.
            self._held += data
            self.transport.pause_reading()
        elif self._waiting is not None:
            self._held += data
            self._missing -= len(data)
            if self._missing <= 0:
                self._waiting.cancel()
                self._waiting, self._held, data = None, b"", self._held
                self._enter_lane(data)
        elif data.startswith(_BEGINNING) and len(data) <= MOST_BYTES and self._is_between:
            self._enter_lane(data)
        else:
            super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._waiting is not None:
            self._waiting.cancel()
        super().connection_lost(exc)

    def shutdown(self) -> None:
        if self._is_taken or self._waiting is not None:
            self._closes = True
        else:
            super().shutdown()

    def _enter_lane(self, data: bytes) -> None:
        if self.lane is None:
            super().data_received(data)
            return
        self._unset_keepalive_if_required()
        self._enter("answer")
        self._is_taken = True
        self.lane.enter(self, data)

    def go_the_whole_way(self, data: bytes) -> None:
        """The lane gives back what it can't answer; uvicorn reads it as if it came just now."""
        ahead = self._release()
        if self.transport.is_closing():
            return
        self._enter("pause")
        super().data_received(data + ahead)
        if self._closes:
            super().shutdown()

    def wait_for_the_rest(self, data: bytes, missing: int) -> None:
        """The lane gives back the beginning of a request; this happens once to each."""
        ahead = self._release()
        if self.transport.is_closing():
            return
        self._enter("pause")
        self._held, self._missing = data, missing
        self._waiting = self.loop.call_later(WAIT_S, self._wait_no_more)
        if ahead:
            self.data_received(ahead)

    def usual_answer(self) -> bytes:
        """The beginning of each answer that this server gives now."""
        headers = [b"%s: %s\r\n" % header for header in self.server_state.default_headers]
        return b"".join((b"HTTP/1.1 204 No Content\r\n", *headers))

    def answer(self, usual: bytes, request_id: str) -> None:
        """The event is safe.

        Args:
            usual: an answer's first line, and the headers of all answers.
        """
        if self.transport.is_closing():
            return
        self.server_state.total_requests += 1
        closes = b"connection: close\r\n" if self._closes else b""
        said = b"correlation-id: " + request_id.encode() + b"\r\n" + closes
        self.transport.write(usual + said + _SECURITY + b"\r\n")

    def go_on(self) -> None:
        """After the answer."""
        ahead = self._release()
        if self._closes:
            self.transport.close()
        if self.transport.is_closing():
            return
        self._enter("pause")
        if ahead:
            self.data_received(ahead)

    @property
    def _is_between(self) -> bool:
        """True if nothing of a request is here, none is being answered, and answers are read."""
        # There is no cycle before the first request, whatever its annotation says.
        is_idle = self.cycle is None or self.cycle.response_complete  # type: ignore[redundant-expr]
        return is_idle and not (self._in_head or self._in_body or self._stopped_reading or self.flow.write_paused)

    def _release(self) -> bytes:
        """The lane has nothing of it any more; answers what came meanwhile."""
        self._is_taken, ahead, self._held = False, self._held, b""
        if ahead:
            self.transport.resume_reading()
        return ahead

    def _wait_no_more(self) -> None:
        data, self._waiting = self._held, None
        self._held = b""
        self.go_the_whole_way(data)
