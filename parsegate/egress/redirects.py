"""Follow redirects one hop at a time, so that every hop passes the address guard."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import httpx

MAX_REDIRECTS: Final = 5


class RedirectCookies:
    """The cookies of one download. SharePoint's public links need the one that their redirect sets.

    A cookie goes only to the host that set it, whatever its `Domain`, and never from HTTPS to HTTP.
    """

    def __init__(self) -> None:
        self._by_host: defaultdict[bytes, httpx.Cookies] = defaultdict(httpx.Cookies)

    def send(self, http: httpx.Client, request: httpx.Request) -> httpx.Response:
        """Send a request with its host's cookies, and keep the response's. The body is left unread."""
        cookies = self._by_host[request.url.netloc]
        if cookies:
            request.headers.encoding = "utf-8"  # Servers do not keep their cookies to ASCII.
            cookies.set_cookie_header(request)
        response = http.send(request, stream=True)
        cookies.extract_cookies(response)
        if request.url.scheme == "https":
            for cookie in cookies.jar:
                cookie.secure = True
        return response


@contextmanager
def follow_redirects(get: Callable[[httpx.URL], httpx.Response], url: str) -> Iterator[httpx.Response]:
    """GET `url` and yield the first response that is not a redirect, with its body unread.

    Args:
        get: requests one hop, without reading its body or following it. It must send no credential of ours.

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
