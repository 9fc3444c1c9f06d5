"""Records rejected webhooks in the background, and lists them.

A flood of forged events costs one transaction a second, and the memory of at most a thousand records.
"""

import asyncio
from collections import Counter, deque
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from hashlib import sha256
from typing import Any, Final

import falcon.asgi
import structlog
from pydantic import Field

from domain.clock import Clock
from domain.errors import StoreUnavailable
from gateway.dependencies import Dependencies
from gateway.http.middleware import correlation_id
from gateway.http.parameters import IntParameter
from gateway.http.responses import (
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.rejected_webhooks import MAX_KEPT, Rejection, count_rejections, latest_rejections, record_rejections
from models.admin.tokens import TokenScope

FLUSH_S: Final = 1.0
LIMIT: Final = IntParameter("limit", "Maximum number of rejected webhooks to return.", default=100, maximum=MAX_KEPT)
MAX_HEADERS: Final = 40
MAX_TEXT_LENGTH: Final = 500
MAX_HEADER_CHARACTERS: Final = 4 * 1024
"""For all recorded headers of one request together."""
SECRET_HEADERS: Final = frozenset({"authorization", "cookie", "proxy-authorization", "x-api-key"})

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class RejectionLog:
    """Buffers rejections and writes them in batches."""

    def __init__(self, pool: ThreadPoolExecutor, clock: Clock) -> None:
        self._pool = pool
        self._clock = clock
        self._buffer: deque[Rejection] = deque(maxlen=MAX_KEPT)
        self._dropped: Counter[str] = Counter()
        self._flushing: asyncio.Task[None] | None = None
        self._write_lock = asyncio.Lock()

    def record(
        self,
        req: falcon.asgi.Request,
        reason: str,
        *,
        job_id: str | None = None,
        body: bytes | None = None,
        payload: Mapping[str, Any] | None = None,
    ) -> None:
        """Buffer a rejected webhook. Call it on the event loop."""
        rejection = Rejection(
            self._clock(),
            req.uri_template or "-",
            reason,
            None if job_id is None else _storable(job_id),
            redacted_headers(req),
            payload or {},
            None if body is None else sha256(body).hexdigest(),
            None if body is None else len(body),
        )
        if len(self._buffer) == MAX_KEPT:
            self._dropped[self._buffer[0].reason] += 1
        self._buffer.append(rejection)
        log.warning("webhook rejected", reason=reason, job_id=rejection.job_id, correlation_id=correlation_id(req))
        if self._flushing is None:
            self._flushing = asyncio.create_task(self._flush_later())

    async def _flush_later(self) -> None:
        await asyncio.sleep(FLUSH_S)
        try:
            await self.flush()
        finally:
            self._flushing = asyncio.create_task(self._flush_later()) if self._buffer else None

    async def flush(self) -> None:
        """Write the buffered rejections. If that fails, only their counts are kept for the next write."""
        async with self._write_lock:
            rejections = list(self._buffer)
            dropped = self._dropped
            if not rejections and not dropped:
                return
            self._buffer.clear()
            self._dropped = Counter()
            try:
                await run_in(self._pool, record_rejections, rejections, dropped)
            except StoreUnavailable as error:
                self._dropped += dropped + Counter(rejection.reason for rejection in rejections)
                log.warning("cannot store rejected webhooks", count=len(rejections), error=str(error))


class RejectionResponse(ResponseModel):
    """A rejected webhook. `headers` are name-value pairs as received. `said` is the readable part of the payload."""

    at: Time
    route: str
    reason: str
    job_id: str | None
    headers: list[tuple[str, str]]
    said: dict[str, Any] = Field(validation_alias="payload")
    body_sha256: str | None
    body_bytes: int | None


class RejectionListResponse(ResponseModel):
    """The number of rejected webhooks per reason, and the most recent ones."""

    counts: dict[str, int]
    items: list[RejectionResponse]


class RejectedWebhooks(Resource):
    """``GET /v1/webhooks/rejected``."""

    def __init__(self, dependencies: Dependencies, rejections: RejectionLog) -> None:
        super().__init__(dependencies)
        self._rejections = rejections

    @requires(TokenScope.ADMIN)
    @operation(
        "listRejectedWebhooks",
        {200: json_response(RejectionListResponse)},
        errors=(400,),
        parameters=[LIMIT.openapi],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List rejected webhooks.

        Returns the count per reason and the most recent rejections, newest first. Rejections by another gateway process
        appear about a second later.

        Raises:
            Problem: 400, the number is malformed.
        """
        limit = LIMIT.parse(req)
        await self._rejections.flush()
        resp.media = await run_in(self._pool, _list_view, limit)


def _list_view(limit: int) -> RejectionListResponse:
    return RejectionListResponse(
        counts=dict(count_rejections()),
        items=[RejectionResponse.model_validate(row) for row in latest_rejections(limit)],
    )


def redacted_headers(req: falcon.asgi.Request) -> list[tuple[str, str]]:
    """Return a request's headers as received, truncated and with secrets masked."""
    headers: list[tuple[bytes, bytes]] = req.scope["headers"]
    redacted: list[tuple[str, str]] = []
    remaining = MAX_HEADER_CHARACTERS
    for name, value in headers[:MAX_HEADERS]:
        pair = name.decode("latin-1")[:MAX_TEXT_LENGTH], _redact(name.decode("latin-1"), value)
        remaining -= len(pair[0]) + len(pair[1])
        if remaining < 0:
            break
        redacted.append(pair)
    return redacted


def _redact(name: str, value: bytes) -> str:
    return "********" if name.lower() in SECRET_HEADERS else _storable(value.decode("latin-1"))


def _storable(text: str) -> str:
    """Truncate and remove NUL, which would make PostgreSQL reject the whole batch."""
    return text[:MAX_TEXT_LENGTH].replace("\0", "")
