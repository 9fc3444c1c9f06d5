"""Pages out of templates: everything in them is escaped, nothing in them is undefined, and no script is inline."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

import falcon.asgi
from jinja2 import Environment, FileSystemLoader, StrictUndefined

from gateway.dashboard.static import asset_url

HEADERS: Final[Mapping[str, str]] = {
    "Content-Security-Policy": "; ".join(
        (
            "default-src 'none'",
            "script-src 'self'",
            "style-src 'self'",
            "img-src 'self'",
            "connect-src 'self'",
            "form-action 'self'",
            "frame-ancestors 'none'",
            "base-uri 'none'",
        )
    ),
    # Without it a browser sends our own forms as if they came from nowhere (Fetch, "append a request Origin header").
    "Referrer-Policy": "same-origin",
}


@dataclass(frozen=True)
class NavigationEntry:
    """A place in the navigation.

    Args:
        badge: the name of a figure that stands beside it, if there is something to count.
        for_admin: others are not led there.
    """

    title: str
    path: str
    badge: str | None = None
    admin_only: bool = False


NAVIGATION: Final = (
    NavigationEntry("Money", "/dashboard"),
    NavigationEntry("Discrepancies", "/dashboard#drifts", badge="drifts"),
    NavigationEntry("Jobs", "/dashboard/jobs"),
    NavigationEntry("Service", "/dashboard/service"),
    NavigationEntry("Dead letters", "/dashboard/dead-letters", admin_only=True),
    NavigationEntry("Webhooks", "/dashboard/webhooks", admin_only=True),
)
"""What the navigation leads to, in the order of the navigation."""

_TEMPLATES: Final = Environment(
    loader=FileSystemLoader(Path(__file__).parent / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    auto_reload=False,
    trim_blocks=True,
    lstrip_blocks=True,
)
_TEMPLATES.globals.update(asset=asset_url, navigation=NAVIGATION)


def render(name: str, **context: Any) -> str:
    """A template, filled in.

    Raises:
        UndefinedError: it wants something that was not said.
    """
    return _TEMPLATES.get_template(name).render(context)


def send_html(resp: falcon.asgi.Response, text: str, status: int = 200) -> None:
    """Answer with a page, or a part of one."""
    resp.status = status
    resp.content_type, resp.text, resp.data, resp.stream = falcon.MEDIA_HTML, text, None, None
    resp.set_headers(dict(HEADERS))


def send_error_page(resp: falcon.asgi.Response, status: int, sentence: str, correlation_id: str) -> None:
    """Answer with a page that says what is wrong."""
    title = HTTPStatus(status).phrase
    send_html(resp, render("error.html", title=title, sentence=sentence, correlation_id=correlation_id), status)
