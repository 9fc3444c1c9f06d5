"""Template rendering, with autoescaping, errors for undefined variables, and a strict content security policy."""

from collections.abc import Iterable, Mapping
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

import falcon.asgi
from jinja2 import Environment, FileSystemLoader, StrictUndefined

from gateway.dashboard.assets import asset_url
from gateway.dashboard.return_paths import page_of_form
from gateway.dashboard.words.labels import counted, counted_jobs, words
from gateway.dashboard.words.reasons import describe_reason
from gateway.http.middleware import correlation_id
from gateway.http.urls import url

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
    # With `no-referrer`, browsers send our own forms with a null Origin (Fetch, "append a request Origin header").
    "Referrer-Policy": "same-origin",
}
_ERROR_TITLES: Final[Mapping[int, str]] = {
    HTTPStatus.FORBIDDEN: "Not allowed",
    HTTPStatus.NOT_FOUND: "Not found",
    HTTPStatus.CONFLICT: "Not possible now",
    HTTPStatus.GONE: "No longer available",
    HTTPStatus.UNPROCESSABLE_ENTITY: "Invalid request",
}
"""In place of the HTTP phrases that say little to a reader."""


def _decimals(rows: Iterable[Any], name: str) -> int:
    """The most decimals that the dollars in a column have. `name` is that of each row's `Amount`, which may be None."""
    amounts = (_TEMPLATES.getattr(row, name) for row in rows)
    return max((amount.decimals for amount in amounts if amount is not None), default=0)


_TEMPLATES: Final = Environment(
    loader=FileSystemLoader(Path(__file__).parent / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    auto_reload=False,
    trim_blocks=True,
    lstrip_blocks=True,
)
_TEMPLATES.globals.update(asset=asset_url, url=url)
_TEMPLATES.filters.update(
    words=words, reason_words=describe_reason, counted=counted, counted_jobs=counted_jobs, decimals=_decimals
)


def render(name: str, /, **context: Any) -> str:
    return _TEMPLATES.get_template(name).render(context)


def send_html(resp: falcon.asgi.Response, text: str, status: int = 200) -> None:
    resp.status = status
    resp.content_type, resp.text, resp.data, resp.stream = falcon.MEDIA_HTML, text, None, None
    resp.set_headers(dict(HEADERS))


def send_error_page(req: falcon.asgi.Request, resp: falcon.asgi.Response, status: int, sentence: str) -> None:
    """Respond with an error. That of a form leads back to the form."""
    title = _ERROR_TITLES.get(status) or HTTPStatus(status).phrase.capitalize()
    if sentence == HTTPStatus.NOT_FOUND.description:
        sentence = "There is no page at this address."
    form_page = page_of_form(req) if req.method == "POST" else None
    # After a passing fault, a reload should send the form again, with its files.
    may_pass = status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR
    text = render(
        "error.html",
        title=title,
        sentence=sentence,
        correlation_id=correlation_id(req),
        form_page=form_page,
        address=None if may_pass else form_page,
    )
    send_html(resp, text, status)
