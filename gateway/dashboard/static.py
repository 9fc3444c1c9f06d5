"""Serves the dashboard's assets."""

from typing import Final

import falcon
import falcon.asgi

from domain.errors import NotFound
from gateway.dashboard.assets import ASSETS
from gateway.resource import Resource

CACHE_FOREVER: Final = "public, max-age=31536000, immutable"
"""Safe because the URL contains a hash of the content."""


class StaticFile(Resource, public=True):
    """``GET /dashboard/static/{digest}/{name}``."""

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, digest: str, name: str) -> None:
        asset = ASSETS.get(name)
        if asset is None or asset.digest != digest:
            raise NotFound("File not found. Reload the page.")
        resp.set_header("Cache-Control", CACHE_FOREVER)
        resp.etag = asset.digest
        if req.if_none_match and any(tag in ("*", asset.digest) for tag in req.if_none_match):
            resp.status = falcon.HTTP_304
            return
        resp.data = asset.content
        resp.content_type = asset.media_type
