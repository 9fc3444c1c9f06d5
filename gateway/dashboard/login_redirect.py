"""Sends a request without a session to the login page, which says what was not done and then leads back."""

import re
from collections.abc import Mapping
from typing import Final

import falcon
import falcon.asgi

from gateway.dashboard.return_paths import (
    HOME,
    LOGIN_PATH,
    LOGOUT_PATH,
    is_upload,
    page_at,
    page_of_form,
    safe_next_path,
    without_parameter,
)
from gateway.http.middleware import header_text
from gateway.http.urls import url

MISSED_MESSAGES: Final[Mapping[str, str]] = {
    "upload": "Your session has ended, so nothing was uploaded. Log in, and choose the files again.",
    "download": "You are not logged in, so nothing was downloaded. Log in, and download the file again.",
    "change": "Your session has ended, so nothing was changed. Log in, and try again.",
}
"""Keyed by the login page's parameter `missed`."""
_UPLOAD_HEADER: Final = "Parsegate-Upload-Form"
"""A script sends it while files are chosen. It has the page that shows the upload form with the chosen options."""
_JOB_FILE: Final = re.compile(r"(/dashboard/jobs/[^/]+)/(?:result|original|artifacts/.+)")
_EXPORT: Final = "csv"


def login_redirect(req: falcon.asgi.Request) -> falcon.HTTPStatus:
    """Return a redirect to the login page."""
    if header_text(req, "HX-Request") == "true":
        return falcon.HTTPStatus(204, headers={"HX-Redirect": _login_url(*_next_and_missed_of_script(req))})
    return falcon.HTTPStatus(303, headers={"Location": _login_url(*_next_and_missed(req))})


def _login_url(next_path: str, missed: str | None) -> str:
    next_path = safe_next_path(next_path)
    return url(LOGIN_PATH, next=None if next_path == HOME else next_path, missed=missed)


def _next_and_missed(req: falcon.asgi.Request) -> tuple[str, str | None]:
    """Return the page to show after the login, and a key of `MISSED_MESSAGES` if more than a page was asked for.

    A download leads back to its page, because a file would leave the browser on the login page.
    """
    if req.path == LOGOUT_PATH:
        return HOME, None
    if req.method not in {"GET", "HEAD"}:
        return page_of_form(req), "upload" if is_upload(req) else "change"
    if job_file := _JOB_FILE.fullmatch(req.path):
        return job_file[1], "download"
    if req.params.get(_EXPORT):
        return without_parameter(_EXPORT, req.relative_uri), "download"
    return req.relative_uri, None


def _next_and_missed_of_script(req: falcon.asgi.Request) -> tuple[str, str | None]:
    """Like `_next_and_missed`, for a live update or the check before an upload."""
    if upload_form := header_text(req, _UPLOAD_HEADER):
        return upload_form, "upload"
    return page_at(header_text(req, "HX-Current-URL")), None
