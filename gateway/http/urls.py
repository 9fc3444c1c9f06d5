"""Converts between route paths and the URLs that clients see, which start with the path of `PARSEGATE_PUBLIC_URL`.

Every link, form action, redirect and cookie path goes through `url`. Scripts read their URLs from the page.
"""

from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any, Final
from urllib.parse import quote, unquote, urlencode, urlsplit

Asgi = Callable[[dict[str, Any], Any, Any], Awaitable[None]]

_DEFAULT_PORTS: Final = {"http": ":80", "https": ":443"}
_prefix: ContextVar[str] = ContextVar("path_prefix", default="")
_origin: ContextVar[str | None] = ContextVar("public_origin", default=None)


class PublicAddress:
    """ASGI middleware that serves every route both with and without the public URL's path.

    A request from a proxy that strips the prefix looks like a direct one. So links always have the prefix, and the
    gateway accepts it from anywhere.
    """

    def __init__(self, app: Asgi, public_url: str, is_route: Callable[[str], bool]) -> None:
        parts = urlsplit(public_url)
        host = parts.netloc.rpartition("@")[2].lower().removesuffix(_DEFAULT_PORTS[parts.scheme])
        self._app, self._is_route, self._origin = app, is_route, f"{parts.scheme}://{host}"
        self._path = "".join(f"/{segment}" for segment in unquote(parts.path).split("/") if segment)
        self._prefix = quote(self._path, safe="/@:+,=")

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        _prefix.set(self._prefix)
        _origin.set(self._origin)
        path = scope.get("path", "")
        rest = _without(self._path, path)
        # A prefix such as /api also begins real routes. /metrics has no second path that a proxy would have to block.
        if rest != path and not self._is_route(path.removesuffix("/")) and rest.rstrip("/") != "/metrics":
            scope["path"] = rest  # in place, because the server's timeouts depend on it
        await self._app(scope, receive, send)


def path_prefix() -> str:
    """Return the path under which clients reach the gateway, without a trailing slash."""
    return _prefix.get()


def public_origin() -> str | None:
    """Return the public URL's origin as browsers write it, if there is one."""
    return _origin.get()


def url(path: str, /, *segments: object, **query: object) -> str:
    """Return the client's URL for a route path, such as ``url("/dashboard/jobs", job_id, done="retried")``.

    Segments and parameters are escaped. A parameter that is None or empty is left out.
    """
    parameters = urlencode({name: value for name, value in query.items() if value not in (None, "")}, safe="/")
    escaped = "".join(f"/{quote(str(segment), safe='')}" for segment in segments)
    return f"{path_prefix()}{path}{escaped}{'?' * bool(parameters)}{parameters}"


def route_path(browser_path: str) -> str:
    """Undo `url`."""
    return _without(path_prefix(), browser_path)


def _without(prefix: str, path: str) -> str:
    return path.removeprefix(prefix) or "/" if f"{path}/".startswith(f"{prefix}/") else path
