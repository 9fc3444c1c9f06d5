"""The dashboard's static files. Only the listed files are served, and no page loads anything from another host."""

from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Final

from gateway.http.urls import url

FOLDER: Final = Path(__file__).parent / "static"
TYPES: Final[Mapping[str, str]] = {
    "dashboard.css": "text/css; charset=utf-8",
    "dashboard.js": "text/javascript; charset=utf-8",
    "reference.css": "text/css; charset=utf-8",
    "home.css": "text/css; charset=utf-8",
    "job.css": "text/css; charset=utf-8",
    "job.js": "text/javascript; charset=utf-8",
    "back.js": "text/javascript; charset=utf-8",
    "forms.js": "text/javascript; charset=utf-8",
    "history.js": "text/javascript; charset=utf-8",
    "upload.js": "text/javascript; charset=utf-8",
    "favicon.svg": "image/svg+xml",
    "htmx.min.js": "text/javascript; charset=utf-8",
    "htmx-licence.txt": "text/plain; charset=utf-8",
    "uplot.min.css": "text/css; charset=utf-8",
    "uplot.min.js": "text/javascript; charset=utf-8",
    "uplot-licence.txt": "text/plain; charset=utf-8",
}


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
