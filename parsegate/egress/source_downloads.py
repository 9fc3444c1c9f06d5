"""Requests a document at its ``http://`` or ``https://`` URL. The messages name the host, and never the whole URL."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final
from urllib.parse import urlsplit

import httpx

from domain.clock import boot_seconds
from domain.errors import RequestRejected, SourceUnavailable
from domain.wire.compression import stated_compression
from parsegate.egress.redirects import MAX_REDIRECTS, RedirectCookies, follow_redirects

DEADLINE_S: Final = 600.0
"""The time limit for fetching one document."""
MIN_BYTES_PER_S: Final = 10 * 1024
"""The minimum transfer rate of a source, enforced after a grace period."""
_QUOTED_BYTES: Final = re.compile(r""":? (?:bytearray\()?b['"].*""")
"""The HTTP client's errors quote a malformed header, which may be a cookie."""


@contextmanager
def open_source(
    source: str, http: httpx.Client, before_hop: Callable[[httpx.Request], None]
) -> Iterator[httpx.Response]:
    """Yield the response at the end of the redirects, whatever its status, with its body unread.

    Args:
        http: a `guarded_client`.
        before_hop: gets each request before it is sent, and may add headers.

    Raises:
        RequestRejected: a host is forbidden, an address is malformed, or there are too many redirects.
        SourceUnavailable: a host cannot be reached, or the body breaks off.
    """
    host = urlsplit(source).hostname
    # `until` makes all redirects share one deadline, which a job's lease relies on.
    limits = {"deadline_s": DEADLINE_S, "until": boot_seconds() + DEADLINE_S, "least_bytes_per_s": MIN_BYTES_PER_S}
    cookies = RedirectCookies()

    def get(url: httpx.URL) -> httpx.Response:
        request = http.build_request("GET", url, extensions=dict(limits))
        before_hop(request)
        return cookies.send(http, request)

    try:
        with follow_redirects(get, source) as response:
            host = response.url.host
            yield response
    except httpx.TransportError as error:
        cause = _QUOTED_BYTES.sub("", str(error)) or type(error).__name__
        raise SourceUnavailable(f"Could not reach {host}: {cause}") from None
    except httpx.TooManyRedirects:
        raise RequestRejected(
            f"The source at {host} redirects more than {MAX_REDIRECTS} times. Submit its final URL.",
            reason="source_too_many_redirects",
        ) from None
    except httpx.InvalidURL:
        raise RequestRejected(
            "The source, or an address that it redirects to, is not a valid URL.", reason="source_refused"
        ) from None


def check_has_document(response: httpx.Response) -> None:
    """Raise `RequestRejected` unless the body is the whole document, or `SourceUnavailable` if a later one may be."""
    host = response.url.host
    if response.status_code in {408, 425, 429} or response.status_code >= 500:
        raise SourceUnavailable(f"The source at {host} returned HTTP {response.status_code}.")
    if response.status_code != 200:
        raise RequestRejected(
            f"The source at {host} returned HTTP {response.status_code}. Check the URL and its permissions.",
            reason=f"source_http_{response.status_code}",
        )
    if stated_compression(response.headers.get("Content-Encoding", "")):
        raise RequestRejected(
            f"The source at {host} sent an unsupported compressed response. Upload the file instead.",
            reason="source_refused",
        )
