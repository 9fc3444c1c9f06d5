"""Finds the page to return to after a login, a form or an error. Each is a route path with its query."""

import re
from typing import Final
from urllib.parse import parse_qsl, urlencode

import falcon.asgi

from gateway.http.middleware import header_text
from gateway.http.urls import route_path

MAX_NEXT_CHARACTERS: Final = 4000
"""A search in another script takes up to twelve characters for each letter."""
HOME: Final = "/dashboard"
LOGIN_PATH: Final = "/dashboard/login"
LOGOUT_PATH: Final = "/dashboard/logout"
_UPLOAD_PATH: Final = "/dashboard/upload"
_NEXT: Final = re.compile(r"/dashboard(/[\w/-]*)?(\?[!-~]*)?", re.ASCII)
_NEVER_NEXT: Final = (LOGIN_PATH, LOGOUT_PATH, "/dashboard/static")
_JOB_ACTION: Final = re.compile(r"(/dashboard/jobs(?:/[^/]+)?)/(?:bulk(?:\?.*)?|kept|retry|cancel)")
"""The address of a page that answered a form, and may not open by itself."""
_CONFIRMATION: Final = "done"


def safe_next_path(next_path: str | None) -> str:
    """Return the path if it is a dashboard page, else `HOME`. This prevents open redirects."""
    if next_path is None or len(next_path) > MAX_NEXT_CHARACTERS:
        return HOME
    is_page = _NEXT.fullmatch(next_path) and not next_path.startswith(_NEVER_NEXT)
    return next_path if is_page else HOME


def requested_page(req: falcon.asgi.Request) -> str:
    """Return the request's own page, with its filters and page numbers, but without an action's confirmation."""
    return without_parameter(_CONFIRMATION, req.relative_uri)


def confirming_page(req: falcon.asgi.Request, done: str) -> str:
    """Return the request's own page, with the confirmation that has this key."""
    page = requested_page(req)
    separator = "&" if "?" in page else "?"
    return f"{page}{separator}{_CONFIRMATION}={done}"


def page_of_form(req: falcon.asgi.Request) -> str:
    """Return the page on which a form can be filled in again, without reading the request's body.

    A form can name that page in the query parameter `back`.
    """
    back = req.params.get("back")
    if isinstance(back, str):
        return safe_next_path(back)
    if is_upload(req):
        return _UPLOAD_PATH
    return page_at(header_text(req, "Referer"))


def is_upload(req: falcon.asgi.Request) -> bool:
    return (header_text(req, "Content-Type") or "").startswith("multipart/form-data")


def page_at(browser_url: str | None) -> str:
    """Return the page that the browser shows, without an earlier action's confirmation."""
    host_and_path = (browser_url or "").partition("#")[0].partition("://")[2]
    page = route_path(f"/{host_and_path.partition('/')[2]}")
    if action := _JOB_ACTION.fullmatch(page):
        return safe_next_path(action[1])
    return safe_next_path(without_parameter(_CONFIRMATION, page))


def without_parameter(parameter: str, address: str) -> str:
    path, _, query = address.partition("?")
    kept = [(name, value) for name, value in parse_qsl(query, keep_blank_values=True) if name != parameter]
    return f"{path}?{urlencode(kept)}" if kept else path
