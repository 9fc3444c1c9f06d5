"""The dashboard's static files. Only the listed files are served, and no page loads anything from another host."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Final

import falcon.asgi

from domain.errors import NotFound
from gateway.http.urls import url
from gateway.openapi.description import Operation
from models.admin.tokens import TokenScope

FOLDER: Final = Path(__file__).parent / "static"
TYPES: Final[Mapping[str, str]] = {
    "dashboard.css": "text/css; charset=utf-8",
    "dashboard.js": "text/javascript; charset=utf-8",
    "reference.css": "text/css; charset=utf-8",
    "job.css": "text/css; charset=utf-8",
    "job.js": "text/javascript; charset=utf-8",
    "forms.js": "text/javascript; charset=utf-8",
    "favicon.svg": "image/svg+xml",
    "htmx.min.js": "text/javascript; charset=utf-8",
    "htmx-licence.txt": "text/plain; charset=utf-8",
    "uplot.min.css": "text/css; charset=utf-8",
    "uplot.min.js": "text/javascript; charset=utf-8",
    "uplot-licence.txt": "text/plain; charset=utf-8",
}
CACHE_FOREVER: Final = "public, max-age=31536000, immutable"
"""Safe because the URL contains a hash of the content."""


@dataclass(frozen=True)
class Asset:
    """A static file and the hex digest of its content."""

    content: bytes
    media_type: str
    digest: str


def _read(name: str) -> Asset:
    content = (FOLDER / name).read_bytes()
    return Asset(content, TYPES[name], sha256(content).hexdigest()[:16])


ASSETS: Final[Mapping[str, Asset]] = {name: _read(name) for name in TYPES}


def asset_url(name: str) -> str:
    return url("/dashboard/static", ASSETS[name].digest, name)


class StaticFile:
    """``GET /dashboard/static/{digest}/{name}``."""

    scopes: Mapping[str, TokenScope] | None = None
    operations: Mapping[str, Operation] = {}

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, digest: str, name: str) -> None:
        asset = ASSETS.get(name)
        if asset is None or asset.digest != digest:
            raise NotFound("File not found. Reload the page.")
        resp.set_header("Cache-Control", CACHE_FOREVER)
        resp.etag = asset.digest
        if req.if_none_match and any(tag in ("*", asset.digest) for tag in req.if_none_match):
            resp.status = falcon.HTTP_304
            return
        resp.data, resp.content_type = asset.content, asset.media_type
