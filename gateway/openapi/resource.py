"""``GET /openapi.json``."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import falcon
import falcon.asgi

from gateway.http.auth import Resource
from gateway.http.threads import run_in
from gateway.openapi.description import Operation, json_response
from gateway.openapi.document import document
from models.admin.tokens import TokenScope


class OpenApi:
    """Serves the OpenAPI document. The route table may still grow until the first request."""

    scopes: Mapping[str, TokenScope] | None = None
    operations: Mapping[str, Operation] = {"GET": Operation("getOpenApi", {200: json_response(dict[str, Any])})}

    def __init__(self, pool: ThreadPoolExecutor, table: Mapping[str, Resource]) -> None:
        self._pool, self._table = pool, table
        self._content = b""
        self._lock = asyncio.Lock()

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get this OpenAPI 3.1 document."""
        resp.data, resp.content_type = await self.content(), falcon.MEDIA_JSON

    async def content(self) -> bytes:
        async with self._lock:  # concurrent first requests build it only once
            # Building takes most of a second, too long for the event loop.
            self._content = self._content or await run_in(self._pool, self._build)
        return self._content

    def _build(self) -> bytes:
        return json.dumps(document(self._table)).encode()
