"""``GET /api/v2/parse/versions``: the provider's versions, from the copy that the workers keep."""

import asyncio
from collections.abc import Mapping
from typing import Final

import falcon.asgi

from domain.money.pricing import TIERS
from domain.settings import Mode
from gateway.dependencies import Dependencies
from gateway.http.responses import (
    ResponseModel,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.parser_versions import read_versions
from models.admin.tokens import TokenScope

REFRESH_WAIT_S: Final = 3.0
"""How long requests wait for a worker before they get the previous copy."""
ENQUEUE_EVERY_S: Final = 60.0
POLL_S: Final = 0.05
FALLBACK: Final = {**{tier: ["latest"] for tier in TIERS}, "latest": dict.fromkeys(TIERS, "latest")}
"""Served until the provider has answered once. ``latest`` is valid on every tier."""


class VersionsResponse(ResponseModel):
    """The versions of each tier, newest first, and the latest version of each."""

    fast: list[str]
    cost_effective: list[str]
    agentic: list[str]
    agentic_plus: list[str]
    latest: dict[str, str]


class ParseVersions(Resource):
    """``GET /api/v2/parse/versions``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._enqueued_at = float("-inf")

    @requires(TokenScope.READ)
    @operation("listParseVersions", {200: json_response(VersionsResponse)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the provider's parser versions by tier, newest first.

        The list is cached for an hour. In mock mode, or while the provider is unreachable, the last known versions are
        returned, or only `latest` if there are none.
        """
        dependencies, monotonic = self._dependencies, self._dependencies.monotonic
        versions, is_due = await run_in(dependencies.pool, self._read)
        if is_due and monotonic() - self._enqueued_at >= ENQUEUE_EVERY_S:
            self._enqueued_at = monotonic()
            await dependencies.enqueue("refresh_versions")
        while is_due and monotonic() - self._enqueued_at < REFRESH_WAIT_S:
            await asyncio.sleep(POLL_S)
            versions, is_due = await run_in(dependencies.pool, self._read)
        resp.media = versions

    def _read(self) -> tuple[Mapping[str, object], bool]:
        stored = read_versions()
        is_due = stored.is_due(self._clock())
        is_mock = self._dependencies.read_mode().mode is Mode.LOCAL
        return stored.versions or FALLBACK, is_due and not is_mock
