"""Reads the proxies once, for all of a client's connections.

httpx would read them for each new pool. They may have changed by then, and on macOS that is unsafe in a forked child.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from typing import Any, Final

import httpx
from httpx._utils import get_environment_proxies  # No public function applies httpx's rules for NO_PROXY.

Proxies = Mapping[str, str | None]
"""The proxy's URL for each of httpx's URL patterns. None stands for a direct connection."""

_TRANSPORTS: Final[Mapping[type, type]] = {
    httpx.Client: httpx.HTTPTransport,
    httpx.AsyncClient: httpx.AsyncHTTPTransport,
}


def read_proxies() -> Proxies:
    """Return the proxies that the environment or the system names."""
    return get_environment_proxies()


def proxy_arguments(kind: type, proxies: Proxies, context: ssl.SSLContext, limits: httpx.Limits) -> dict[str, Any]:
    """Return the arguments that make a new httpx client of this kind use the proxies."""
    transport = _TRANSPORTS.get(kind)
    if transport is None:
        # A program's tests have replaced httpx's class. Mounts would lead the requests past their mock transport.
        return {"trust_env": bool(proxies)}
    mounts: dict[str, Any] = dict.fromkeys(proxies)
    for pattern, url in proxies.items():
        if url is not None:
            mounts[pattern] = transport(verify=context, limits=limits, proxy=url)
    return {"mounts": mounts, "trust_env": False}
