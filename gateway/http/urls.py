"""Converts between route paths and the URLs that a browser sees.

Every link, form action, redirect and cookie path of the dashboard goes through `url`. Scripts read their URLs from the
page.
"""

from __future__ import annotations

from urllib.parse import quote, urlencode


def path_prefix() -> str:
    """Return the path under which browsers reach the gateway, without a trailing slash."""
    return ""


def url(path: str, /, *segments: object, **query: object) -> str:
    """Return the browser's URL for a route path, such as ``url("/dashboard/jobs", job_id, done="retried")``.

    Segments and parameters are escaped. A parameter that is None or empty is left out.
    """
    parameters = urlencode({name: value for name, value in query.items() if value not in (None, "")}, safe="/")
    escaped = "".join(f"/{quote(str(segment), safe='')}" for segment in segments)
    return f"{path_prefix()}{path}{escaped}{'?' * bool(parameters)}{parameters}"


def route_path(browser_path: str) -> str:
    """Undo `url`."""
    return browser_path.removeprefix(path_prefix())
