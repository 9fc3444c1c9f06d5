"""Sends requests to one server: authentication, retries, and the errors for failed responses."""

from __future__ import annotations

import ipaddress
import math
import os
import random
import ssl
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from email.utils import mktime_tz, parsedate_tz
from functools import partial
from typing import Any, Final, TypeVar

import httpx

from parsegate_client import errors
from parsegate_client._steps import Operation, Receive, Send, Sleep, T, blocking
from parsegate_client._uploads import UploadStream, can_resend
from parsegate_client.certificates import VERIFY_FAILED, load_certificates, with_certificate_advice

DEFAULT_URL: Final = "http://127.0.0.1:8080"
TIMEOUT_S: Final = 60.0
CONNECT_TIMEOUT_S: Final = 5.0
"""Also the timeout of the health check that identifies the server as Parsegate."""
KEEP_ALIVE_S: Final = 3.0
"""Idle connections expire before the server (after 30 seconds) or a proxy can close one under a request."""
MAX_CONNECTIONS: Final = 100
MAX_RETRIES: Final = 6
FIRST_DELAY_S: Final = 0.5
MAX_DELAY_S: Final = 8.0
MAX_RETRY_AFTER_S: Final = 120.0
"""If the server asks for a longer pause, the error goes to the caller."""

_Http = TypeVar("_Http", httpx.Client, httpx.AsyncClient)
_HTTPX_CLASSES: Final = (httpx.Client, httpx.AsyncClient)

_PROXY_VARIABLES: Final = ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY")
_ROUTES_WITH_KEYS: Final = frozenset({"v1/documents", "v1/batches"})
_TEMPORARY: Final = frozenset({408, 502, 503, 504})
_REQUEST_TIMEOUT: Final = "request_timeout"
"""The code for the gateway's own 408, after which it has done nothing. A proxy may have forwarded the request."""
_NEVER_SENT: Final = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)
_ERRORS: Final[Mapping[int, type[errors.APIError]]] = {
    401: errors.AuthenticationError,
    403: errors.PermissionDenied,
    404: errors.NotFound,
    409: errors.Conflict,
    410: errors.NotFound,
    429: errors.RateLimited,
}


class Connection:
    """One server's address and token, and the operations that every call is built from."""

    def __init__(
        self, base_url: str | None, token: str | None, *, timeout: float, max_retries: int, check_server: bool
    ) -> None:
        self._url = _parse_url(base_url or os.environ.get("PARSEGATE_URL") or DEFAULT_URL)
        self.base_url = str(self._url).rstrip("/")
        self._token = _parse_token(os.environ.get("PARSEGATE_TOKEN", "") if token is None else token)
        self._timeout, self._max_retries, self._is_identified = timeout, max_retries, not check_server

    def http_factory(self, kind: type[_Http], verify: ssl.SSLContext | bool) -> Callable[[], _Http]:
        """Return a function that makes httpx clients, which share one SSL context.

        It raises `ConfigurationError` if it cannot use the environment's settings.
        """
        # gevent replaces the class in a forked worker, and a context of the original class fails there.
        by_class: dict[type, ssl.SSLContext] = {}
        # httpx would look for each new pool. On macOS, that is unsafe in a forked child.
        proxy = _find_proxy(self._url)

        def open_http() -> _Http:
            if ssl.SSLContext not in by_class:
                by_class[ssl.SSLContext] = self._ssl_context(verify)
            return self._open_http(kind, by_class[ssl.SSLContext], proxy)

        return open_http

    def _ssl_context(self, verify: ssl.SSLContext | bool) -> ssl.SSLContext:
        if verify is not True:
            return httpx.create_ssl_context(verify)
        if self._url.scheme == "https":
            return _load_certificates()
        # Loading CA certificates takes longer than most requests, so HTTP gets a context that trusts nothing.
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

    def _open_http(self, kind: type[_Http], context: ssl.SSLContext, proxy: str | None) -> _Http:
        limits = httpx.Limits(
            max_connections=MAX_CONNECTIONS, max_keepalive_connections=MAX_CONNECTIONS, keepalive_expiry=KEEP_ALIVE_S
        )
        try:
            if kind not in _HTTPX_CLASSES:
                # A program's tests have replaced httpx's class. `proxy` would lead past their mock transport.
                return kind(verify=context, limits=limits, trust_env=proxy is not None)
            return kind(verify=context, limits=limits, proxy=proxy, trust_env=False)
        except (httpx.InvalidURL, ValueError, ImportError):
            # The cause is left out, because it may quote a proxy's password.
            raise errors.ConfigurationError(_describe_proxy_problem()) from None

    def identify(self) -> Operation[None]:
        """Check, without the token, that the server is Parsegate."""
        request = self._build("GET", "/healthz", {}, min(self._timeout, CONNECT_TIMEOUT_S))
        response = yield from self._exchange(request)
        yield from self.receive(response)
        if not _is_from_parsegate(response):
            raise _api_error(response) if response.status_code in {429, *_TEMPORARY} else self._unexpected(response)
        self._is_identified = True

    def open(
        self,
        method: str,
        path: str,
        *,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
        **content: Any,
    ) -> Operation[httpx.Response]:
        """Send a request once, and return a successful response with its body unread."""
        if not self._is_identified:
            yield from self.identify()
        authorized = {"Authorization": f"Bearer {self._token}", **(headers or {})}

        build = partial(self._build, method, path, authorized, timeout or self._timeout, **content)
        request = (yield from blocking(build)) if content.get("files") else build()
        if content.get("files") and "Content-Length" in request.headers:
            request.stream = UploadStream(request)
        response = yield from self._exchange(request)
        if response.is_error or not _is_from_parsegate(response):
            yield from self.receive(response)
            raise _api_error(response) if response.is_error else self._unexpected(response)
        return response

    def receive(self, response: httpx.Response, write: Callable[[bytes], object] | None = None) -> Operation[None]:
        with self.reading():
            yield Receive(response, write)

    @contextmanager
    def reading(self) -> Iterator[None]:
        """Raise `ConnectionFailed` if a response's body breaks off in the block."""
        try:
            yield
        except httpx.RequestError as error:
            message = f"The response from Parsegate at {self.base_url} was interrupted ({_describe(error)})."
            raise errors.ConnectionFailed(message) from error

    def stream(self, method: str, path: str, params: Mapping[str, Any] | None) -> Operation[httpx.Response]:
        return self.retrying(lambda: self.open(method, path, params=params), repeatable=_is_read(method))

    def call(self, method: str, path: str, **options: Any) -> Operation[httpx.Response]:
        """Send a request that the caller put together, with the retries that are safe for it."""
        has_key = "Idempotency-Key" in httpx.Headers(options["headers"]) and path.strip("/") in _ROUTES_WITH_KEYS
        # A deadline in the past rules out a second attempt.
        deadline = math.inf if can_resend(options["files"]) else -math.inf
        return self.request(method, path, repeatable=has_key, deadline=deadline, **options)

    def request(
        self, method: str, path: str, *, repeatable: bool = False, deadline: float = math.inf, **options: Any
    ) -> Operation[httpx.Response]:
        """Send a request, with retries, and return a successful response. A read is always `repeatable`."""

        def attempt() -> Operation[httpx.Response]:
            response = yield from self.open(method, path, **options)
            yield from self.receive(response)
            return response

        return self.retrying(attempt, repeatable=repeatable or _is_read(method), deadline=deadline)

    def json(self, method: str, path: str, decode: Callable[[Any], T], **options: Any) -> Operation[T]:
        """Send a request, with retries, and decode its JSON response."""
        response = yield from self.request(method, path, **options)
        try:
            return decode(response.json())
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            message = f"The server at {self.base_url} sent a response that this client cannot read."
            raise errors.UnexpectedResponse(message) from error

    def retrying(
        self, attempt: Callable[[], Operation[T]], *, repeatable: bool, deadline: float = math.inf
    ) -> Operation[T]:
        """Run `attempt` until it succeeds, fails permanently, or the retries or the time run out.

        An attempt that is not `repeatable` runs again only if it cannot have taken effect.
        """
        for retries in range(self._max_retries):
            try:
                return (yield from attempt())
            except (errors.ConnectionFailed, errors.APIError) as error:
                delay = _retry_delay(error, retries, repeatable=repeatable or not self._is_identified)
                if delay is None or time.monotonic() + delay > deadline:
                    raise
            yield Sleep(delay)
        return (yield from attempt())

    def _unexpected(self, response: httpx.Response) -> errors.UnexpectedResponse:
        hint = "It redirects, so it may need https://." if response.has_redirect_location else "Check PARSEGATE_URL."
        return errors.UnexpectedResponse(
            f"The server at {self.base_url} is not Parsegate (HTTP {response.status_code}). {hint}"
        )

    def _build(
        self, method: str, path: str, headers: Mapping[str, str], timeout: float, **content: Any
    ) -> httpx.Request:
        limits = httpx.Timeout(timeout, connect=min(timeout, CONNECT_TIMEOUT_S), pool=None)
        return httpx.Request(
            method,
            f"{self.base_url}/{path.lstrip('/')}",
            headers={"User-Agent": "parsegate-client", **headers},
            extensions={"timeout": limits.as_dict()},
            **content,
        )

    def _exchange(self, request: httpx.Request) -> Operation[httpx.Response]:
        try:
            response: httpx.Response = yield Send(request)
        except httpx.RequestError as error:
            message = with_certificate_advice(f"Cannot reach Parsegate at {self.base_url} ({_describe(error)})")
            raise errors.ConnectionFailed(f"{message}.") from error
        return response


def _is_read(method: str) -> bool:
    return method.upper() in {"GET", "HEAD"}


def _parse_url(text: str) -> httpx.URL:
    try:
        url = httpx.URL(text.strip())
    except httpx.InvalidURL:
        url = httpx.URL()
    if url.scheme not in {"http", "https"} or not url.host or url.query or (url.port or 0) > 65535:
        # The text is not quoted, because it may be the token, passed in the wrong place.
        raise errors.ConfigurationError(f"Invalid server URL. Use one such as {DEFAULT_URL}.")
    # httpx would send a user and password in place of the token.
    return url.copy_with(userinfo=b"", query=None, fragment=None)


def _parse_token(text: str) -> str:
    token = text.strip()
    if not token:
        raise errors.ConfigurationError("No API token. Pass one, or set PARSEGATE_TOKEN.")
    if not (token.isascii() and token.isprintable()):
        raise errors.ConfigurationError("The API token has invalid characters. Use one from 'parsegate token create'.")
    return token


def _load_certificates() -> ssl.SSLContext:
    try:
        return load_certificates()
    except OSError as error:
        raise errors.ConfigurationError(f"SSL_CERT_FILE must be a readable file of PEM certificates: {error}") from None


def _find_proxy(url: httpx.URL) -> str | None:
    """Return the proxy that the environment or the system names for a server, or None to connect directly."""
    if _is_loopback(url.host):
        return None  # A proxy would reach its own loopback address.
    proxies = urllib.request.getproxies()
    proxy = proxies.get(url.scheme) or proxies.get("all")
    names = (url.host, url.netloc.decode())
    # urllib ignores these entries of NO_PROXY: a URL, an address with a mask, and `*` beside others.
    entries = {_bare_host(entry, url.scheme) for entry in proxies.get("no", "").split(",")}
    if not proxy or entries & {"*", *names} or any(map(urllib.request.proxy_bypass, names)):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _bare_host(entry: str, scheme: str) -> str:
    address = entry.strip().lower().removeprefix(f"{scheme}://").removeprefix("all://")
    return address.partition("/")[0]


def _describe_proxy_problem() -> str:
    names = sorted(name for name, value in os.environ.items() if value and name.upper() in _PROXY_VARIABLES)
    return (
        f"Cannot use the proxy settings in {' or '.join(names) or 'the system'}. "
        "A proxy must be an HTTP URL, such as http://proxy:3128."
    )


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _is_from_parsegate(response: httpx.Response) -> bool:
    return "Correlation-Id" in response.headers


def _describe(error: Exception) -> str:
    return str(error).rstrip(".") or type(error).__name__


def _api_error(response: httpx.Response) -> errors.APIError:
    try:
        body = response.json()
    except ValueError:
        body = None
    body, status = body if isinstance(body, dict) else {}, response.status_code
    kind = errors.ServerError if status >= 500 else _ERRORS.get(status, errors.InvalidRequest)
    code = str(body.get("type") or "").rpartition("/")[2] or None
    if status == 408 and _is_from_parsegate(response):
        code = _REQUEST_TIMEOUT  # The response has no body.
    return kind(
        str(body.get("detail") or body.get("title") or f"The server returned HTTP {status}."),
        status=status,
        code=code,
        body=body,
        retry_after=_retry_after(response.headers.get("Retry-After", "")),
    )


def _retry_after(value: str) -> float | None:
    """Return the seconds in a `Retry-After` header, which is a number or a date."""
    try:
        date = parsedate_tz(value)
        seconds = float(value) if date is None else mktime_tz(date) - time.time()
    except (ValueError, OverflowError):
        return None
    return max(0.0, seconds)


def _retry_delay(error: errors.ConnectionFailed | errors.APIError, retries: int, *, repeatable: bool) -> float | None:
    """Return the seconds to wait before the next attempt, or None if there should be none."""
    backoff = min(FIRST_DELAY_S * 2.0 ** min(retries, 10), MAX_DELAY_S) * random.uniform(0.75, 1)  # noqa: S311
    if isinstance(error, errors.APIError):
        had_no_effect = error.status == 429 or error.code == _REQUEST_TIMEOUT
        is_temporary = error.status in _TEMPORARY or error.code == "request_in_flight"
        delay = max(backoff, error.retry_after or 0)
        may_repeat = had_no_effect or (repeatable and is_temporary)
        return delay if may_repeat and delay <= MAX_RETRY_AFTER_S else None
    if isinstance(error, errors.UnexpectedResponse) or VERIFY_FAILED in str(error):
        return None
    return backoff if repeatable or isinstance(error.__cause__, _NEVER_SENT) else None
