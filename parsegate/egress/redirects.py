"""Follow redirects one hop at a time, so that every hop passes the address guard."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import httpx

MAX_REDIRECTS: Final = 5


@contextmanager
def follow_redirects(get: Callable[[httpx.URL], httpx.Response], url: str) -> Iterator[httpx.Response]:
    """GET `url` and yield the first response that is not a redirect, with its body unread.

    Args:
        get: requests one hop, without reading its body or following it. It must send no credential.

    Raises:
        httpx.TooManyRedirects: there are more than `MAX_REDIRECTS`.
        httpx.InvalidURL: the URL or a redirect's location is malformed.
        httpx.TransportError, RequestRejected: as `get` raises them.
    """
    try:
        target = httpx.URL(url)
        for _ in range(MAX_REDIRECTS + 1):
            response = get(target)
            if not response.has_redirect_location:
                break
            response.close()
            target = _next_hop(target, response.headers["Location"])
        else:
            raise httpx.TooManyRedirects(f"more than {MAX_REDIRECTS} redirects")
    except UnicodeError:  # httpx lets it escape for a malformed international host name
        raise httpx.InvalidURL("the host name is malformed") from None
    try:
        yield response
    finally:
        response.close()


def _next_hop(url: httpx.URL, location: str) -> httpx.URL:
    try:
        return url.join(location)
    except ValueError:  # from urllib, for a malformed IPv6 address
        raise httpx.InvalidURL("the location of a redirect is malformed") from None
