"""Sends a request without a session to the login page, which says what was not done and then leads back."""

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import parse_qsl, urlencode

import falcon
import falcon.asgi

from gateway.dashboard.session import HOME, LOGIN_PATH
from gateway.http.bodies import media_type
from gateway.http.middleware import header_text
from gateway.http.urls import route_path, url

MISSED_MESSAGES: Final[Mapping[str, str]] = {
    "upload": "Your session has ended, so nothing was uploaded. Log in, and choose the files again.",
    "download": "You are not logged in, so nothing was downloaded. Log in, and download the file again.",
    "change": "Your session has ended, so nothing was changed. Log in, and try again.",
}
"""Keyed by the login page's parameter `missed`."""
MAX_NEXT_CHARACTERS: Final = 4000
"""A search in another script takes up to twelve characters for each letter."""
_LOGOUT_PATH: Final = "/dashboard/logout"
_UPLOAD_PATH: Final = "/dashboard/upload"
_NEXT: Final = re.compile(r"/dashboard(/[\w/-]*)?(\?[!-~]*)?", re.ASCII)
_NEVER_NEXT: Final = (LOGIN_PATH, _LOGOUT_PATH, "/dashboard/static")
_JOB_FILE: Final = re.compile(r"(/dashboard/jobs/[^/]+)/(?:result|original|artifacts/.+)")
_JOB_ACTION: Final = re.compile(r"(/dashboard/jobs(?:/[^/]+)?)/(?:bulk|retry|cancel)")
"""The address of a page that answered a form, and may not open by itself."""
_EXPORT: Final = "csv"
_CONFIRMATION: Final = "done"


def login_redirect(req: falcon.asgi.Request) -> falcon.HTTPStatus:
    """Return a redirect to the login page."""
    if header_text(req, "HX-Request") == "true":
        location = _login_url(_page_at(header_text(req, "HX-Current-URL")))
        return falcon.HTTPStatus(204, headers={"HX-Redirect": location})
    return falcon.HTTPStatus(303, headers={"Location": _login_url(*_next_and_missed(req))})


def safe_next_path(next_path: str | None) -> str:
    """Return the path if it is a dashboard page, else `HOME`. This prevents open redirects."""
    if next_path is None or len(next_path) > MAX_NEXT_CHARACTERS:
        return HOME
    is_page = _NEXT.fullmatch(next_path) and not next_path.startswith(_NEVER_NEXT)
    return next_path if is_page else HOME


def _login_url(next_path: str, missed: str | None = None) -> str:
    next_path = safe_next_path(next_path)
    return url(LOGIN_PATH, next=None if next_path == HOME else next_path, missed=missed)


def _next_and_missed(req: falcon.asgi.Request) -> tuple[str, str | None]:
    """Return the page to show after the login, and a key of `MISSED_MESSAGES` if more than a page was asked for.

    A download leads back to its page, because a file would leave the browser on the login page.
    """
    if req.path == _LOGOUT_PATH:
        return HOME, None
    if req.method not in {"GET", "HEAD"}:
        if media_type(req) == "multipart/form-data":
            return _UPLOAD_PATH, "upload"
        return _page_at(header_text(req, "Referer")), "change"
    if job_file := _JOB_FILE.fullmatch(req.path):
        return job_file[1], "download"
    if req.params.get(_EXPORT):
        return _without(_EXPORT, req.relative_uri), "download"
    return req.relative_uri, None


def _page_at(browser_url: str | None) -> str:
    """Return the route path and query of the page that the browser shows, without an earlier action's confirmation."""
    host_and_path = (browser_url or "").partition("#")[0].partition("://")[2]
    page = route_path(f"/{host_and_path.partition('/')[2]}")
    if action := _JOB_ACTION.fullmatch(page):
        return action[1]
    return _without(_CONFIRMATION, page)


def _without(parameter: str, address: str) -> str:
    path, _, query = address.partition("?")
    kept = [(name, value) for name, value in parse_qsl(query, keep_blank_values=True) if name != parameter]
    return f"{path}?{urlencode(kept)}" if kept else path
