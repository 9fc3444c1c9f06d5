"""The public pages for people: ``GET /`` and ``GET /docs``."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor

import falcon.asgi

from gateway.dashboard.frame import NO_OPERATIONS, redirect
from gateway.dashboard.html import render, send_html
from gateway.dashboard.session import HOME
from gateway.http.threads import run_in
from gateway.openapi.reference import reference_context
from gateway.openapi.resource import OpenApi
from models.admin.tokens import TokenScope


class Root:
    """Redirects to the dashboard."""

    scopes: Mapping[str, TokenScope] | None = None
    operations = NO_OPERATIONS

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        redirect(resp, HOME)


class ApiReference:
    """The OpenAPI document as a page, built once."""

    scopes: Mapping[str, TokenScope] | None = None
    operations = NO_OPERATIONS

    def __init__(self, pool: ThreadPoolExecutor, source: OpenApi) -> None:
        self._pool, self._source = pool, source
        self._html = ""
        self._lock = asyncio.Lock()

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        async with self._lock:
            self._html = self._html or await run_in(self._pool, _render, await self._source.content())
        send_html(resp, self._html)


def _render(document: bytes) -> str:
    return render("reference.html", **reference_context(json.loads(document)))
