"""The HTTP session with the provider: connections, timeouts and streamed uploads."""

import io
import mimetypes
import os
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import dataclass, field
from hashlib import sha256
from typing import BinaryIO, Final, cast
from urllib.parse import urlencode

import httpx
from opentelemetry.trace import SpanKind, Status, StatusCode

from domain.config.proxies import Proxies
from domain.errors import BadSetting, ParsegateError, ProviderUnavailable, StoreUnavailable
from domain.settings import SIMULATOR_KEY
from domain.telemetry.traces import tracer
from llamaparse.identity import ExpectedProvider, probe_through, response_is_simulator
from llamaparse.responses import (
    JsonResponse,
    RawResponse,
    ResponsePolicy,
    json_object,
    read_response,
    sort_secrets,
    status_error,
)
from parsegate.egress.transport import DeadlineTransport

_ID: Final = re.compile(r"/[^/]*-[^/]*")
_IS_SIMULATOR: Final = (
    "the simulator answers at LLAMA_CLOUD_BASE_URL, but this is live work; "
    "correct the address, or restart Parsegate to use the trial data"
)
_IS_NOT_SIMULATOR: Final = (
    "the simulator no longer answers at LLAMA_CLOUD_BASE_URL, but this is a trial's work; "
    "start the simulator, or restart Parsegate to use the live data"
)
_KEY: Final = re.compile(r"[\x21-\x7e]+")
_MEDIA_TYPE: Final = re.compile(r"[\w!#$&^.+-]+/[\w!#$&^.+-]+( *; *[\w.-]+=[\w.-]+)*", re.ASCII)


@dataclass(frozen=True)
class Timeouts:
    """Timeouts in seconds. The first four restart with every byte; the deadlines do not.

    Args:
        connect_s: for the DNS lookup and the connection, and again for the TLS handshake.
        read_s: for the next bytes of a response.
        write_s: for the next bytes of a request.
        pool_s: for a free connection.
        deadline_s: for a whole call, from the lookup to the response's last byte.
        result_deadline_s: the same for `get_job`, whose response can be large.
        upload_deadline_s: the same for a call that uploads a document.
    """

    connect_s: float = 5.0
    read_s: float = 30.0
    write_s: float = 30.0
    pool_s: float = 5.0
    deadline_s: float = 60.0
    result_deadline_s: float = 300.0
    upload_deadline_s: float = 900.0


class UploadStream:
    """A file for httpx's multipart encoder that yields exactly as many bytes as it announced.

    Args:
        content: sent from its start if it is seekable; otherwise in chunks from its current position.
        content_type: guessed from the file name if None or malformed.

    Raises:
        StoreUnavailable: the content cannot be read, or its length changed.
    """

    def __init__(self, content: BinaryIO, filename: str, content_type: str | None = None) -> None:
        # A name that is not UTF-8 cannot be sent, and a part without a name would not count as a file.
        self.filename = filename.encode("utf-8", "replace").decode() or "document"
        if content_type is None or not _MEDIA_TYPE.fullmatch(content_type):
            # httpx would guess too, but it reads a name like "Re: bill #12.pdf" as a URL.
            content_type = mimetypes.guess_file_type(self.filename)[0] or "application/octet-stream"
        self.content_type = content_type
        self._content = content
        self._sent = 0
        try:
            self._length = content.seek(0, os.SEEK_END) if content.seekable() else None
        except OSError as error:
            raise StoreUnavailable(f"cannot read the document: {error}") from error

    def tell(self) -> int:
        """The number of bytes read."""
        if self._length is None:
            raise io.UnsupportedOperation("tell")
        return self._sent

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        """Rewind or return the length, which is all that httpx needs."""
        if self._length is None:
            raise io.UnsupportedOperation("seek")
        if whence == os.SEEK_END:
            return self._length
        try:
            self._sent = self._content.seek(offset)
        except OSError as error:
            raise StoreUnavailable(f"cannot read the document: {error}") from error
        return self._sent

    def read(self, size: int = -1) -> bytes:
        """Read the next bytes."""
        try:
            chunk = self._content.read(size)
        except OSError as error:
            raise StoreUnavailable(f"cannot read the document: {error}") from error
        self._sent += len(chunk)
        if self._length is not None and (self._sent > self._length or (not chunk and self._sent < self._length)):
            raise StoreUnavailable("the document's size changed during the upload")
        return chunk


@dataclass(frozen=True, kw_only=True)
class Call:
    """One request, to be sent once.

    Args:
        path: quoted, with a leading slash.
        deadline_s: for the whole call.
        until: an absolute deadline as well, in `domain.clock.boot_seconds`.
        limit_bytes: the size limit of the decoded response.
        params: the query; a list repeats its name.
        body: JSON.
        form: the multipart fields other than `document`.
        document: sent as the field `file`.
        paid: the call creates a job.
        secrets: redacted if the response echoes them.
    """

    method: str
    path: str
    deadline_s: float
    limit_bytes: int
    until: float | None = None
    params: Mapping[str, str | Sequence[str]] = field(default_factory=dict)
    body: bytes | None = field(default=None, repr=False)
    form: Mapping[str, str] = field(default_factory=dict, repr=False)
    document: UploadStream | None = None
    paid: bool = False
    secrets: Sequence[str | None] = field(default=(), repr=False)


class ApiSession:
    """Sends calls to one base URL with one key. Thread-safe. Raises `BadSetting` for an invalid setting."""

    def __init__(
        self,
        base_url: str,
        api_key: str,
        *,
        timeouts: Timeouts,
        transport: httpx.BaseTransport | None,
        proxies: Proxies,
        expected: ExpectedProvider | None = None,
        permit: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        if not _KEY.fullmatch(api_key):
            # The message must not quote the key.
            raise BadSetting("LLAMA_CLOUD_API_KEY is empty or contains a space, a line break or a non-ASCII character")
        self.base_url = _checked_base_url(base_url)
        proxies.for_url(self.base_url)  # An invalid proxy stops the start, not every call.
        self._key, self._host = api_key, httpx.URL(self.base_url).host
        self._expected, self._permit = expected, permit
        self.key_id = sha256(api_key.encode()).hexdigest()[:12]
        self._timeout = httpx.Timeout(
            connect=timeouts.connect_s, read=timeouts.read_s, write=timeouts.write_s, pool=timeouts.pool_s
        ).as_dict()
        self._headers = {
            "Authorization": f"Bearer {api_key}",
            "Accept": "application/json",
            "Accept-Encoding": "gzip",
            "User-Agent": "parsegate",
        }
        # Transports without an `httpx.Client`: cookies and redirects are unwanted, and a client costs CPU.
        self._transport = transport or DeadlineTransport(proxies=proxies)
        # A paid call gets a new connection. If the server is just closing an idle one, the attempt ends up in doubt.
        # And after a response with a wrong length, a reused one could deliver another request's response.
        self._paid_transport = transport or DeadlineTransport(max_keepalive_connections=0, proxies=proxies)

    def close(self) -> None:
        """Close all connections."""
        self._transport.close()
        self._paid_transport.close()

    def request_json(self, call: Call) -> JsonResponse:
        """Send the call once and return its JSON object. Raises the errors of `llamaparse.responses`."""
        policy = self.policy(call)
        raw = self.send(call)
        return JsonResponse(json_object(raw, policy), raw, policy)

    def send(self, call: Call) -> RawResponse:
        """Send the call once and return a 2xx response. Raises the errors of `llamaparse.responses`."""
        name = f"{call.method} {_ID.sub('/{id}', call.path)}"
        attributes = {"http.request.method": call.method, "server.address": self._host}
        with tracer.start_as_current_span(
            name, kind=SpanKind.CLIENT, attributes=attributes, record_exception=False, set_status_on_exception=False
        ) as span:
            with self._permit():
                outcome = self._try_send(call, self.policy(call))
            if isinstance(outcome, ParsegateError):
                # Only the type: the message may quote the provider's text about a document.
                span.set_status(Status(StatusCode.ERROR, type(outcome).__name__))
        # Raised outside the handlers: httpx's errors hold the request, and with it the key.
        if isinstance(outcome, ParsegateError):
            raise outcome
        return outcome

    def _try_send(self, call: Call, policy: ResponsePolicy) -> RawResponse | ParsegateError:
        if call.paid and self._may_pay_for_trial():
            return ProviderUnavailable(_IS_NOT_SIMULATOR)
        try:
            raw = self._transfer(call, policy)
            refusal = self._refuse_other_provider(raw, policy)
        except (httpx.TransportError, httpx.InvalidURL) as error:  # InvalidURL: too long
            return policy.transport_error(error)
        except StoreUnavailable as error:
            return policy.transport_error(error) if call.paid else error
        return refusal or status_error(raw, policy) or raw

    def _may_pay_for_trial(self) -> bool:
        """Whether a trial's paid call could reach a provider that bills it. Its response would show that too late."""
        if self._expected is None or not self._expected.is_simulator() or self._key == SIMULATOR_KEY:
            return False
        return not probe_through(self._transport, self.base_url)

    def _refuse_other_provider(self, raw: RawResponse, policy: ResponsePolicy) -> ParsegateError | None:
        """Return an error if the simulator has replaced another provider at the address, or the reverse."""
        is_simulator = response_is_simulator(raw.status, raw.headers)
        if self._expected is None or not (is_simulator or httpx.codes.is_success(raw.status)):
            return None
        if self._expected.accepts(is_simulator=bool(is_simulator)):
            return None
        return ProviderUnavailable(_IS_SIMULATOR) if is_simulator else policy.invalid(_IS_NOT_SIMULATOR)

    def _transfer(self, call: Call, policy: ResponsePolicy) -> RawResponse:
        document, query = call.document, urlencode(call.params, doseq=True)
        file = None if document is None else (document.filename, cast(BinaryIO, document), document.content_type)
        request = httpx.Request(
            call.method,
            f"{self.base_url}{call.path}?{query}".removesuffix("?"),
            content=call.body,
            headers=self._headers if call.body is None else self._headers | {"Content-Type": "application/json"},
            data=call.form or None,
            files=None if file is None else {"file": file},
            extensions={"timeout": self._timeout, "deadline_s": call.deadline_s, "until": call.until},
        )
        response = (self._paid_transport if call.paid else self._transport).handle_request(request)
        with closing(response):
            return read_response(response, call.limit_bytes, policy)

    def policy(self, call: Call) -> ResponsePolicy:
        """The policy for interpreting a call's response."""
        return ResponsePolicy(paid=call.paid, secrets=sort_secrets(self._key, *call.secrets))


def _checked_base_url(base_url: str) -> str:
    """Return the URL without a trailing slash. A password in it would appear in logs, so it is refused."""
    try:
        url = httpx.URL(base_url)
    except httpx.InvalidURL:  # its message could quote part of a password
        raise BadSetting("LLAMA_CLOUD_BASE_URL is not a valid URL") from None
    is_valid_port = url.port is None or 0 < url.port < 65536
    if url.scheme not in {"http", "https"} or not url.host or not is_valid_port:
        raise BadSetting("LLAMA_CLOUD_BASE_URL must be an http or https URL with a host and a valid port")
    if url.userinfo or url.query or url.fragment:
        raise BadSetting("LLAMA_CLOUD_BASE_URL must not contain a user name, a password, a query or a fragment")
    return str(url).rstrip("/")
