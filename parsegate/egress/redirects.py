"""Follow redirects one hop at a time, so that every hop passes the address guard."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.cookiejar import CookieJar, DefaultCookiePolicy
from typing import Final

import httpx

MAX_REDIRECTS: Final = 5


class RedirectCookies:
    """The cookies of one download. SharePoint's public links need the one that their redirect sets.

    As in a browser, a cookie goes to the host that set it, or to its `Domain`. It never goes from HTTPS to HTTP.
    There is no list of public suffixes: the jar holds only what this link's own redirects have set.
    """

    def __init__(self) -> None:
        # By default, a cookie without `Domain` would also go to its host's subdomains.
        policy = DefaultCookiePolicy(strict_ns_domain=DefaultCookiePolicy.DomainStrictNonDomain)
        self._cookies = httpx.Cookies(CookieJar(policy))

    def send(self, http: httpx.Client, request: httpx.Request) -> httpx.Response:
        """Send a request with its cookies, and keep the response's. The body is left unread."""
        if self._cookies:
            request.headers.encoding = "utf-8"  # Servers do not keep their cookies to ASCII.
            self._cookies.set_cookie_header(request)
        response = http.send(request, stream=True)
        earlier = set(self._cookies.jar)
        self._cookies.extract_cookies(response)
        if request.url.scheme == "https":
            for cookie in set(self._cookies.jar) - earlier:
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
