"""Downloads the files behind the provider's presigned links.

A link is a credential and may point anywhere. So the API key is never sent with it, it appears in no error, and only
the provider's own scheme, host and port are exempt from the address guard.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from http import HTTPStatus
from typing import Final

import httpx

from domain.config.proxies import Proxies
from domain.errors import RequestRejected
from domain.result.artifacts import ResumePoint
from llamaparse.provider import Download, DownloadFailed
from llamaparse.session import Timeouts
from parsegate.egress.address_guard import AddressGuard
from parsegate.egress.redirects import follow_redirects
from parsegate.egress.transport import DeadlineTransport, UncheckedHost
from parsegate.egress.tunnel import ProxyFailed

MAX_FILE_BYTES: Final = 2 * 1024**3
MIN_BYTES_PER_S: Final = 10 * 1024
MAX_IDLE_CONNECTIONS: Final = 48
"""Enough for every download thread and worker thread of a process."""
_HEADERS: Final = {"Accept": "*/*", "Accept-Encoding": "identity", "User-Agent": "parsegate"}
_MEDIA_TYPE: Final = re.compile(r"[\w.+-]{1,60}/[\w.+-]{1,120}", re.ASCII)
_EXPIRED: Final = frozenset({HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.GONE})
_RANGE_ANSWERS: Final = frozenset(
    {HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE}
)
_CONTENT_RANGE: Final = re.compile(r"bytes (?P<first>[0-9]{1,18})-[0-9]+/(?P<size>[0-9]{1,18})")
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
        self._extensions = {
            "timeout": httpx.Timeout(timeouts.read_s, connect=timeouts.connect_s).as_dict(),
            "deadline_s": timeouts.upload_deadline_s,
            "least_bytes_per_s": MIN_BYTES_PER_S,
        }
        # Transports without an `httpx.Client`: cookies and redirects are unwanted, and a client costs CPU.
        self._transports = [
            DeadlineTransport(guard=guard_or_none, proxies=proxies, max_keepalive_connections=MAX_IDLE_CONNECTIONS)
            for guard_or_none in (None, guard)
        ]
        self._exempt = transport or self._transports[0]
        self._guarded = self._transports[1]

    def close(self) -> None:
        """Close all connections."""
        for transport in self._transports:
            transport.close()

    @contextmanager
    def open(
        self, url: str, *, expected_bytes: int | None = None, resume_at: ResumePoint | None = None
    ) -> Iterator[Download]:
        """Start a download, or raise `DownloadFailed`. A transfer that breaks off continues with a Range request.

        Args:
            expected_bytes: reveals a cut in a body of unknown length.
            resume_at: from an earlier `DownloadFailed`. It is ignored if the server cannot continue there.
        """
        with ExitStack() as stack:
            transfer = _Transfer(partial(self._get, stack, url), expected_bytes)
            is_resumed = resume_at is not None and transfer.resume(resume_at)
            if not is_resumed:
                transfer.start()
            yield Download(transfer.content_type, transfer.chunks(), is_resumed)

    def _get(self, stack: ExitStack, url: str, offset: int) -> httpx.Response:
        """Request a file from `offset` on. `stack` holds only the latest response open."""
        stack.close()
        headers = {**_HEADERS, "Range": f"bytes={offset}-"} if offset else _HEADERS
        with _translate_errors():
            response = stack.enter_context(follow_redirects(partial(self._send, headers), url))
        if response.status_code not in (_RANGE_ANSWERS if offset else {HTTPStatus.OK}):
            raise DownloadFailed(f"HTTP {response.status_code}", expired=response.status_code in _EXPIRED)
        return response

    def _send(self, headers: Mapping[str, str], url: httpx.URL) -> httpx.Response:
        transport = self._exempt if _origin(url) == self._origin and not url.userinfo else self._guarded
        return transport.handle_request(httpx.Request("GET", url, headers=headers, extensions=self._extensions))


class _Transfer:
    """The download of one file, in as many requests as it takes while each of them brings more bytes."""

    _response: httpx.Response

    def __init__(self, get: Callable[[int], httpx.Response], expected_bytes: int | None) -> None:
        self._get, self._expected_bytes = get, expected_bytes
        self._offset = 0
        self._whole_response: httpx.Response | None = None

    @property
    def content_type(self) -> str | None:
        return media_type(self._response.headers.get("Content-Type"))

    def start(self) -> None:
        """Begin at the file's first byte."""
        self._response = self._whole_response or self._get(0)
        self._offset = 0

    def resume(self, point: ResumePoint) -> bool:
        """Continue at `point`. Return False if the server ignores the range, or now has other content."""
        response = self._get(point.offset)
        if response.status_code == HTTPStatus.OK:
            self._whole_response = response
            return False
        content_range = _CONTENT_RANGE.fullmatch(response.headers.get("Content-Range", ""))
        if content_range is None or int(content_range["first"]) != point.offset or _version(response) != point.version:
            return False
        self._response, self._offset = response, point.offset
        return True

    def chunks(self) -> Iterator[bytes]:
        """The rest of the file. Raises `DownloadFailed`, with `resume_at` if it is worth keeping what has arrived."""
        while True:
            started_at = self._offset
            try:
                yield from self._read_body()
                return
            except DownloadFailed as error:
                self._continue_after(error, has_progressed=self._offset > started_at)

    def _continue_after(self, error: DownloadFailed, *, has_progressed: bool) -> None:
        version = _version(self._response)
        if error.permanent or version is None or not self._offset:
            raise error
        point = ResumePoint(self._offset, version)
        if not has_progressed:
            error.resume_at = point
            raise error
        try:
            is_resumed = self.resume(point)
        except DownloadFailed as next_error:
            next_error.resume_at = point
            raise
        if not is_resumed:
            raise error

    def _read_body(self) -> Iterator[bytes]:
        response = self._response
        size = _file_size(response)
        _check_size(size or 0)
        with _translate_errors():
            for chunk in response.iter_bytes():
                self._offset += len(chunk)
                _check_size(self._offset)
                yield chunk
        if response.status_code == HTTPStatus.OK and {"content-length", "transfer-encoding"} & set(response.headers):
            return  # The HTTP framing shows that the body is whole.
        expected = size or self._expected_bytes or 0
        if self._offset < expected:
            raise DownloadFailed(f"the download ended after {self._offset:,} of {expected:,} bytes")


def _file_size(response: httpx.Response) -> int | None:
    """The size of the whole file, if the response states it."""
    if content_range := _CONTENT_RANGE.fullmatch(response.headers.get("Content-Range", "")):
        return int(content_range["size"])
    length = response.headers.get("Content-Length", "")
    return int(length) if length.isdecimal() else None


def _version(response: httpx.Response) -> str | None:
    """What identifies the content of a response's file; None if its download cannot be resumed."""
    headers = response.headers
    # A range counts the bytes before decoding.
    if headers.get("Accept-Ranges") == "none" or headers.get("Content-Encoding", "identity") != "identity":
        return None
    if etag := headers.get("ETag"):
        return str(etag)
    size = _file_size(response)
    return None if size is None else f"{size} {headers.get('Last-Modified', '')}"


def _check_size(size: int) -> None:
    if size > MAX_FILE_BYTES:
        raise DownloadFailed(f"the file is larger than {MAX_FILE_BYTES // 1024**3} GiB", permanent=True)


def media_type(value: object) -> str | None:
    """The media type in a `Content-Type` value, if it is well-formed and says more than "binary"."""
    name = value.partition(";")[0].strip().lower() if isinstance(value, str) else ""
    return name if _MEDIA_TYPE.fullmatch(name) and name not in _GENERIC_TYPES else None


def _origin(url: httpx.URL) -> tuple[str, bytes, int | None]:
    # httpx reports a scheme's default port as None.
    return url.scheme, url.raw_host, url.port


@contextmanager
def _translate_errors() -> Iterator[None]:
    """Turn the block's errors into `DownloadFailed`. httpx's errors can quote the link, so only their type is kept."""
    try:
        yield
    except RequestRejected as error:
        raise DownloadFailed(f"the link was rejected: {error}", permanent=True) from None
    except (httpx.InvalidURL, httpx.TooManyRedirects) as error:
        raise DownloadFailed(type(error).__name__, permanent=True) from None
    except (ProxyFailed, UncheckedHost) as error:  # These name at most the host.
        raise DownloadFailed(str(error), unreachable=True) from None
    except httpx.RequestError as error:
        unreachable = isinstance(error, httpx.TimeoutException | httpx.ConnectError)
        raise DownloadFailed(type(error).__name__, unreachable=unreachable) from None
