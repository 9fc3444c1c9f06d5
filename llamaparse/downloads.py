"""Downloads the files behind the provider's presigned links.

A link is a credential and may point anywhere. So the API key is never sent with it, it appears in no error, and only
the provider's own scheme, host and port are exempt from the address guard.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http import HTTPStatus
from typing import Final

import httpx

from domain.config.proxies import Proxies
from domain.errors import OrderRefused
from llamaparse.egress.address_guard import AddressGuard
from llamaparse.egress.redirects import follow_redirects
from llamaparse.egress.transport import DeadlineTransport, UncheckedHost, no_cookies
from llamaparse.egress.tunnel import ProxyFailed
from llamaparse.provider import Download, DownloadFailed
from llamaparse.session import Timeouts

MAX_FILE_BYTES: Final = 2 * 1024**3
MIN_BYTES_PER_S: Final = 10 * 1024
_MEDIA_TYPE: Final = re.compile(r"[\w.+-]{1,60}/[\w.+-]{1,120}", re.ASCII)
_EXPIRED: Final = frozenset({HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.GONE})
_GENERIC_TYPES: Final = frozenset({"application/octet-stream", "binary/octet-stream"})


class Downloader:
    """Downloads links, keeping connections open between files. Thread-safe. Close it after use.

    `guard` checks every address except `base_url`. `transport` replaces the connection to `base_url` in tests.
    """

    def __init__(
        self,
        base_url: str,
        guard: AddressGuard,
        timeouts: Timeouts,
        transport: httpx.BaseTransport | None = None,
        proxies: Proxies | None = None,
    ) -> None:
        self._origin = _origin(httpx.URL(base_url))
        self._extensions = {"deadline_s": timeouts.upload_deadline_s, "least_bytes_per_s": MIN_BYTES_PER_S}
        self._transports = [DeadlineTransport(proxies=proxies), DeadlineTransport(guard=guard, proxies=proxies)]
        self._exempt = _client(transport or self._transports[0], timeouts)
        self._guarded = _client(self._transports[1], timeouts)

    def close(self) -> None:
        """Close all connections."""
        for transport in self._transports:
            transport.close()

    @contextmanager
    def open(self, url: str, *, expected_bytes: int | None = None) -> Iterator[Download]:
        """Start a download, or raise `DownloadFailed`. `expected_bytes` reveals a cut in a body of unknown length."""
        with ExitStack() as stack:
            with _translate_errors():
                response = stack.enter_context(follow_redirects(self._client_for, url, self._extensions))
            if response.status_code != 200:
                raise DownloadFailed(f"HTTP {response.status_code}", expired=response.status_code in _EXPIRED)
            yield Download(media_type(response.headers.get("Content-Type")), _iter_body(response, expected_bytes))

    def _client_for(self, url: httpx.URL) -> httpx.Client:
        return self._exempt if _origin(url) == self._origin and not url.userinfo else self._guarded


def media_type(value: object) -> str | None:
    """The media type in a `Content-Type` value, if it is well-formed and says more than "binary"."""
    name = value.partition(";")[0].strip().lower() if isinstance(value, str) else ""
    return name if _MEDIA_TYPE.fullmatch(name) and name not in _GENERIC_TYPES else None


def _origin(url: httpx.URL) -> tuple[str, bytes, int | None]:
    # httpx reports a scheme's default port as None.
    return url.scheme, url.raw_host, url.port


def _client(transport: httpx.BaseTransport, timeouts: Timeouts) -> httpx.Client:
    return httpx.Client(
        transport=transport,
        timeout=httpx.Timeout(timeouts.read_s, connect=timeouts.connect_s),
        headers={"Accept-Encoding": "identity", "User-Agent": "parsegate"},
        cookies=no_cookies(),
        follow_redirects=False,
        trust_env=False,
    )


def _iter_body(response: httpx.Response, expected_bytes: int | None) -> Iterator[bytes]:
    size = 0
    with _translate_errors():
        for chunk in response.iter_bytes():
            size += len(chunk)
            if size > MAX_FILE_BYTES:
                raise DownloadFailed(f"the file is larger than {MAX_FILE_BYTES // 1024**3} GiB", permanent=True)
            yield chunk
    is_framed = "Content-Length" in response.headers or "Transfer-Encoding" in response.headers
    if not is_framed and size < (expected_bytes or 0):
        raise DownloadFailed(f"the download ended after {size:,} of {expected_bytes:,} bytes")


@contextmanager
def _translate_errors() -> Iterator[None]:
    """Raise `DownloadFailed` instead. httpx's errors can quote the link, so only their type is kept."""
    try:
        yield
    except OrderRefused as error:
        raise DownloadFailed(f"the link was rejected: {error}", permanent=True) from None
    except (httpx.InvalidURL, httpx.TooManyRedirects) as error:
        raise DownloadFailed(type(error).__name__, permanent=True) from None
    except (ProxyFailed, UncheckedHost) as error:  # These name at most the host.
        raise DownloadFailed(str(error), unreachable=True) from None
    except httpx.RequestError as error:
        unreachable = isinstance(error, httpx.TimeoutException | httpx.ConnectError)
        raise DownloadFailed(type(error).__name__, unreachable=unreachable) from None
