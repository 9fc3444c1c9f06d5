"""Per-request middleware and helpers: correlation id, security headers, access log and raw headers."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from typing import Any, Final
from uuid import UUID

import falcon.asgi
import structlog
from opentelemetry.trace import SpanKind

from domain.ids import UUID_TEXT, new_id
from domain.telemetry.logs import CorrelationIds
from domain.telemetry.traces import begin_span, is_traced
from gateway.http.request_metrics import RequestTimes

ON_AUTHENTICATED: Final = "parsegate.vouched"
"""ASGI scope key of a callback that tells the connection which token authenticated the request."""
SECURITY_HEADERS: Final = {
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}
"""Defaults for every response (OWASP HTTP Headers Cheat Sheet)."""

_TRACE_PARENT: Final = re.compile(rb"00-(?!0{32})([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}")
_UNTRACED: Final = {"/healthz", "/readyz", "/metrics"}
"""Polled constantly, and unrelated to any job."""
_CORRELATION_ID: Final = "parsegate.correlation_id"

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class RequestLog:
    """Adds `Correlation-Id` and `SECURITY_HEADERS` to every response, and logs and measures every request.

    The log has the route template only: paths, headers, queries and bodies may contain secrets.
    """

    def __init__(self, monotonic: Callable[[], float], times: RequestTimes) -> None:
        self.monotonic, self._times, self._log = monotonic, times, log.bind()
        self._is_traced = is_traced()

    async def process_request(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        req.context.started = self.monotonic()

    async def process_response(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, resource: object, req_succeeded: bool
    ) -> None:
        resp.set_header("Correlation-Id", correlation_id(req))
        for name, value in SECURITY_HEADERS.items():
            if resp.get_header(name) is None:
                resp.set_header(name, value)
        problem: str | None = getattr(req.context, "problem", None)
        # Falcon may reject a request before `process_request` runs.
        started: float = getattr(req.context, "started", self.monotonic())
        self.write(req.method, req.uri_template or "-", resp.status_code, started, problem, correlation_id(req))

    def write(self, method: str, route: str, status: int, started: float, problem: str | None, request_id: str) -> None:
        self.write_all(method, route, status, started, problem, (request_id,))

    def write_all(
        self, method: str, route: str, status: int, started: float, problem: str | None, ids: Sequence[str]
    ) -> None:
        seconds = self.monotonic() - started
        self._times.observe(method, route, status, seconds, len(ids))
        if self._is_traced and route not in _UNTRACED:
            self._trace(method, route, status, seconds, ids)
        self._log.info(
            "request",
            method=method,
            route=route,
            status=status,
            ms=round(seconds * 1000, 1),
            problem=problem,
            correlation_id=ids[0] if len(ids) == 1 else CorrelationIds(ids),
        )

    def _trace(self, method: str, route: str, status: int, seconds: float, ids: Sequence[str]) -> None:
        attributes: dict[str, str | int] = {
            "http.request.method": method,
            "http.route": route,
            "http.response.status_code": status,
        }
        for request_id in ids:
            begin_span(f"{method} {route}", request_id, SpanKind.SERVER, attributes, elapsed_s=seconds).end()


def route_of(req: falcon.asgi.Request) -> str:
    """Return the route template, or the path if none matched. The path alone can mislead: ``//a`` routes as ``/a``."""
    return req.uri_template or req.path


def is_dashboard(path: str) -> bool:
    return path == "/dashboard" or path.startswith("/dashboard/")


def correlation_id(req: falcon.asgi.Request) -> str:
    """Return the request's `Correlation-Id` if it is a single UUID, else its trace id, else a new id."""
    return correlation_id_of(req.scope)


def correlation_id_of(scope: MutableMapping[str, Any]) -> str:
    known: str | None = scope.get(_CORRELATION_ID)
    if known is None:
        values = [value.decode("latin-1").lower() for value in header_values(scope, b"correlation-id")]
        known = values[0] if len(values) == 1 and UUID_TEXT.fullmatch(values[0]) else trace_id_of(scope) or new_id()
        scope[_CORRELATION_ID] = known
    return known


def trace_id_of(scope: Mapping[str, Any]) -> str | None:
    """Return the trace id of the W3C `traceparent` header, formatted as a UUID."""
    matches = [_TRACE_PARENT.fullmatch(value) for value in header_values(scope, b"traceparent")]
    return str(UUID(matches[0][1].decode())) if len(matches) == 1 and matches[0] is not None else None


async def recheck_token(req: falcon.asgi.Request) -> None:
    """Reject a request whose token was revoked or expired while its body arrived.

    Raises:
        Problem: 401.
        StoreUnavailable: the token cannot be looked up.
        AttributeError: the request did not pass through `Authentication`.
    """
    look_again: Callable[[], Awaitable[object]] | None = req.context.look_again
    if look_again is not None:
        await look_again()


def raw_headers(req: falcon.asgi.Request, name: bytes) -> list[bytes]:
    """Return every value of a header, whose `name` is in lower case. Falcon itself merges repeated headers."""
    return header_values(req.scope, name)


def header_values(scope: Mapping[str, Any], name: bytes) -> list[bytes]:
    headers: list[tuple[bytes, bytes]] = scope["headers"]
    return [value for header, value in headers if header == name]


def header_text(req: falcon.asgi.Request, name: str) -> str | None:
    """Return a header's value, or None if it is missing or repeated."""
    values: list[Any] = raw_headers(req, name.lower().encode())
    return values[0].decode("latin-1").strip() if len(values) == 1 else None
