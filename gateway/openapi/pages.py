"""The public pages for people: ``GET /`` and ``GET /docs``."""

import asyncio
import json

import falcon.asgi

from gateway.dashboard.frame import redirect
from gateway.dashboard.html import render, send_html
from gateway.dashboard.return_paths import HOME
from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from gateway.openapi.reference import reference_context
from gateway.openapi.resource import OpenApi
from gateway.resource import Resource


class Root(Resource, public=True):
    """Redirects to the dashboard."""

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        redirect(resp, HOME)


class ApiReference(Resource, public=True):
    """The OpenAPI document as a page, built once."""

    def __init__(self, dependencies: Dependencies, source: OpenApi) -> None:
        super().__init__(dependencies)
        self._source = source
        self._html = ""
        self._lock = asyncio.Lock()

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        async with self._lock:
            self._html = self._html or await run_in(self._pool, _render, await self._source.content())
        send_html(resp, self._html)


def _render(document: bytes) -> str:
    return render("reference.html", **reference_context(json.loads(document)))
