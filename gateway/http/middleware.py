"""Per-request middleware and helpers: correlation id, security headers, access log and raw headers."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from typing import Any, Final
from uuid import UUID

import falcon.asgi
import structlog
from opentelemetry.trace import SpanKind

from domain.ids import UUID_TEXT, new_id
from domain.telemetry.logs import RECORDS
from domain.telemetry.traces import begin_span, is_traced
from gateway.http.request_metrics import RequestTimes

ON_AUTHENTICATED: Final = "parsegate.on_authenticated"
"""ASGI scope key of a callback that tells the connection which token authenticated the request."""
MAX_DRAINED_BYTES: Final = "parsegate.max_drained_bytes"
"""ASGI scope key of the largest body that may still arrive after its response. Only authentication sets it."""
SECURITY_HEADERS: Final = {
    "x-content-type-options": "nosniff",
    "content-security-policy": "default-src 'none'; frame-ancestors 'none'",
    "x-frame-options": "DENY",
    "referrer-policy": "no-referrer",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}
"""Defaults for every response (OWASP HTTP Headers Cheat Sheet). In lower case, like Falcon's own keys."""

_TRACE_PARENT: Final = re.compile(r"00-(?!0{32})([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}")
_UNTRACED: Final = {"/healthz", "/readyz", "/metrics"}
"""Polled constantly, and unrelated to any job."""
_ID_HEADERS: Final = frozenset({b"correlation-id", b"traceparent"})
_CORRELATION_ID: Final = "parsegate.correlation_id"

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class RequestLog:
    """Adds `Correlation-Id` and `SECURITY_HEADERS` to every response, and logs and measures every request.

    The log has the route template only: paths, headers, queries and bodies may contain secrets.
    """

    def __init__(self, monotonic: Callable[[], float], times: RequestTimes) -> None:
        self._monotonic, self._times, self._log = monotonic, times, log.bind()
        self._is_traced = is_traced()
        self._backlog: list[dict[str, Any]] | None = None
        """Records that end in the current loop iteration, after its first one."""

    async def process_request(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        req.context.started = self._monotonic()

    async def process_response(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, resource: object, req_succeeded: bool
    ) -> None:
        method, route, status, request_id = req.method, req.uri_template or "-", resp.status_code, correlation_id(req)
        resp.set_headers({**SECURITY_HEADERS, **resp.headers, "correlation-id": request_id})
        now = self._monotonic()
        # Falcon may reject a request before `process_request` runs.
        seconds = now - getattr(req.context, "started", now)
        self._times.observe(method, route, status, seconds)
        if self._is_traced and route not in _UNTRACED:
            attributes: dict[str, str | int] = {
                "http.request.method": method,
                "http.route": route,
                "http.response.status_code": status,
            }
            begin_span(f"{method} {route}", request_id, SpanKind.SERVER, attributes, elapsed_s=seconds).end()
        record = {
            "method": method,
            "route": route,
            "status": status,
            "ms": round(seconds * 10_000) / 10,
            "problem": getattr(req.context, "problem", None),
            "correlation_id": request_id,
        }
        # A single request is logged at once. Under load, one write covers the rest of the loop iteration.
        if self._backlog is None:
            self._backlog = []
            asyncio.get_running_loop().call_soon(self._write_backlog)
            self._log.info("request", **record)
        else:
            self._backlog.append(record)

    def _write_backlog(self) -> None:
        records, self._backlog = self._backlog, None
        if records:
            self._log.info("request", **{RECORDS: records})


def route_of(req: falcon.asgi.Request) -> str:
    """Return the route template, or the path if none matched. The path alone can mislead: ``//a`` routes as ``/a``."""
    return req.uri_template or req.path


def is_dashboard(path: str) -> bool:
    return path == "/dashboard" or path.startswith("/dashboard/")


def correlation_id(req: falcon.asgi.Request) -> str:
    """Return the request's `Correlation-Id` if it is a single UUID, else its W3C trace id, else a new id."""
    request_id: str | None = req.scope.get(_CORRELATION_ID)
    if request_id is None:
        request_id = req.scope[_CORRELATION_ID] = _client_id(req) or new_id()
    return request_id


def _client_id(req: falcon.asgi.Request) -> str | None:
    # Most requests have neither header, and Falcon is slow to find that one is missing.
    if _ID_HEADERS.isdisjoint(dict(req.scope["headers"])):
        return None
    # Falcon joins repeated headers with commas, so they match neither pattern.
    given = req.get_header("correlation-id")
    if given is not None and UUID_TEXT.fullmatch(given.lower()):
        return given.lower()
    parent = req.get_header("traceparent")
    match = None if parent is None else _TRACE_PARENT.fullmatch(parent)
    return None if match is None else str(UUID(match[1]))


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
    headers: list[tuple[bytes, bytes]] = req.scope["headers"]
    return [value for header, value in headers if header == name]


def header_text(req: falcon.asgi.Request, name: str) -> str | None:
    """Return a header's value, or None if it is missing or repeated."""
    values: list[Any] = raw_headers(req, name.lower().encode())
    return values[0].decode("latin-1").strip() if len(values) == 1 else None
