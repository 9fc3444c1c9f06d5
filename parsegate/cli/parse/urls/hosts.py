"""Asks the hosts of a run's URLs for their files, through the address guard, and without overloading any."""

import hashlib
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http import HTTPStatus
from typing import Final

import httpx

from domain.errors import RequestRejected, SourceUnavailable
from domain.settings import Settings
from parsegate.cli.formatting import sentence
from parsegate.cli.parse.record.urls import HostFile
from parsegate.cli.parse.urls.stored_files import NotChecked, address_of, conditions_for, describe_answer
from parsegate.egress.source_downloads import check_has_document, open_source
from parsegate.egress.transport import guarded_client
from parsegate_local.file_types.file_kind import HEAD_BYTES

MAX_CONNECTIONS_PER_HOST: Final = 6
"""As many as a browser opens."""
MAX_UNANSWERED: Final = MAX_CONNECTIONS_PER_HOST
"""After so many requests in a row without an answer, a run stops asking a host. Each may wait for `TIMEOUT`."""
TIMEOUT: Final = httpx.Timeout(30.0, connect=10.0)
TOO_MANY_REQUESTS: Final = "Its host answered HTTP 429 (too many requests), so this run stopped asking it."


class _Host:
    """Thread-safe. `why_stopped` is set once the run no longer asks the host."""

    def __init__(self) -> None:
        self.permits = threading.Semaphore(MAX_CONNECTIONS_PER_HOST)
        self.why_stopped: str | None = None
        self._unanswered = 0
        self._lock = threading.Lock()

    def note_answer(self) -> None:
        with self._lock:
            self._unanswered = 0

    def note_no_answer(self, reason: str) -> None:
        with self._lock:
            self._unanswered += 1
            if self._unanswered >= MAX_UNANSWERED:
                self.why_stopped = reason


class Hosts:
    """Thread-safe. Close it after use."""

    def __init__(self, settings: Settings) -> None:
        self._http = guarded_client(settings.private_hosts, timeout=TIMEOUT, proxies=settings.proxies)
        self._max_bytes = settings.max_file_bytes
        self._hosts: dict[bytes, _Host] = defaultdict(_Host)
        self._lock = threading.Lock()

    def get(self, url: str, known: HostFile | None = None) -> HostFile:
        """Return what a URL has now. That is `known`, without a download, if its host says so. Raises `NotChecked`."""
        try:
            with self._open(url, known) as response:
                if known is None or response.status_code != HTTPStatus.NOT_MODIFIED:
                    check_has_document(response)
                    return self._read(response)
        except (RequestRejected, SourceUnavailable) as error:
            raise NotChecked(sentence(error)) from None
        return known if _confirms(response, known) else self.get(url)

    def close(self) -> None:
        self._http.close()

    @contextmanager
    def _open(self, url: str, known: HostFile | None) -> Iterator[httpx.Response]:
        """Each redirect's host has its own limit, and the run may have stopped asking it."""
        permit = ExitStack()
        asked: list[_Host] = []

        def before_hop(request: httpx.Request) -> None:
            if asked:
                asked[-1].note_answer()
            permit.close()
            host = self._host(request.url)
            permit.enter_context(host.permits)
            if host.why_stopped is not None:
                raise NotChecked(host.why_stopped)
            asked.append(host)
            if known is not None and address_of(request.url) == known.address:
                request.headers.update(conditions_for(known))

        with permit, ExitStack() as download:
            try:
                response = download.enter_context(open_source(url, self._http, before_hop))
            except SourceUnavailable as error:
                asked[-1].note_no_answer(sentence(error))
                raise
            asked[-1].note_answer()
            if response.status_code == HTTPStatus.TOO_MANY_REQUESTS:
                asked[-1].why_stopped = TOO_MANY_REQUESTS
                raise NotChecked(TOO_MANY_REQUESTS)
            yield response

    def _host(self, url: httpx.URL) -> _Host:
        with self._lock:
            return self._hosts[url.netloc]

    def _read(self, response: httpx.Response) -> HostFile:
        digest = hashlib.sha256()
        head = b""
        for chunk in response.iter_raw(HEAD_BYTES):
            if response.num_bytes_downloaded > self._max_bytes:
                raise NotChecked("Its host sends a file that is larger than PARSEGATE_MAX_FILE_MB allows.")
            head = head or chunk
            digest.update(chunk)
        return describe_answer(response, head, digest.hexdigest())


def _confirms(response: httpx.Response, known: HostFile) -> bool:
    """Whether a 304 is about the known file. Some hosts also send one for an older file that has replaced it."""
    was_asked = bool(conditions_for(known)) and address_of(response.url) == known.address
    if known.etag is not None:
        return was_asked and response.headers.get("ETag") in {None, known.etag}
    return was_asked and response.headers.get("Last-Modified") == known.last_modified
