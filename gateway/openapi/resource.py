"""``GET /openapi.json``."""

import asyncio
import json
from collections.abc import Mapping
from typing import Any

import falcon
import falcon.asgi

from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.openapi.document import document
from gateway.resource import Resource, operation


class OpenApi(Resource, public=True):
    """Serves the OpenAPI document. The route table may still grow until the first request."""

    def __init__(self, dependencies: Dependencies, table: Mapping[str, Resource]) -> None:
        super().__init__(dependencies)
        self._table = table
        self._content = b""
        self._lock = asyncio.Lock()

    @operation("getOpenApi", {200: json_response(dict[str, Any])})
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
