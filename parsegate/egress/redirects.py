"""Follow redirects one hop at a time, so that every hop passes the address guard."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

import httpx

MAX_REDIRECTS: Final = 5


@contextmanager
def follow_redirects(
    client_for: Callable[[httpx.URL], httpx.Client],
    url: str,
    extensions: Mapping[str, Any],
    headers: Mapping[str, str] | None = None,
) -> Iterator[httpx.Response]:
    """GET `url` and yield the first response that is not a redirect, with its body unread.

    Args:
        client_for: the client for one hop. It must not follow redirects itself.
        extensions: for each request, such as ``deadline_s``.
        headers: sent to every hop, so they must hold no credential.

    Raises:
        httpx.TooManyRedirects: there are more than `MAX_REDIRECTS`.
        httpx.InvalidURL: the URL or a redirect's location is malformed.
        httpx.TransportError, RequestRejected: as the client raises them.
    """
    try:
        target = httpx.URL(url)
        for _ in range(MAX_REDIRECTS + 1):
            client = client_for(target)
            request = client.build_request("GET", target, headers=headers, extensions=dict(extensions))
            response = client.send(request, stream=True)
            if response.next_request is None:
                break
            response.close()
            target = response.next_request.url
        else:
            raise httpx.TooManyRedirects(f"more than {MAX_REDIRECTS} redirects")
    except UnicodeError:  # httpx lets it escape for a malformed international host name
        raise httpx.InvalidURL("the host name is malformed") from None
    try:
        yield response
    finally:
        response.close()
