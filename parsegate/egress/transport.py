"""An httpx transport with a deadline for the whole call, an optional address guard, and proxies.

httpx's timeouts restart with every byte, so a server that sends one byte a second can hold a call for ever. Here each
DNS lookup, connect, TLS handshake, read and write is also limited to the time remaining.

Set it per request with ``extensions={"deadline_s": 30.0}``, which includes reading the body. Add
``"least_bytes_per_s"`` to require a minimum transfer rate.
"""

import functools
import ipaddress
import queue
import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from enum import Enum, auto
from http import HTTPStatus
from http.cookiejar import CookieJar
from typing import Final

import httpcore
import httpx

from domain.clock import boot_seconds
from domain.config.proxies import DEFAULT_PORTS, Proxies, Proxy, authority, is_local_name
from domain.errors import BadSetting
from parsegate.egress.address_guard import AddressGuard
from parsegate.egress.connections import ConnectionPool
from parsegate.egress.tunnel import NestedTls, ProxyFailed, open_tunnel, proxy_errors, proxy_headers
from parsegate_client.certificates import load_certificates

MonotonicClock = Callable[[], float]

Resolver = Callable[[str, int], Sequence[str]]
"""Returns a host's addresses, best first. Raises OSError if there are none."""

OPERATIONS: Final = ("connect", "read", "write", "pool")
DEADLINE_EXCEEDED: Final = "the request exceeded its deadline"
GRACE_S: Final = 30.0
RATE_WINDOW_S: Final = 60.0
OPTIONAL_LOOKUP_S: Final = 1.0
LIST_HOST: Final = "to let the proxy resolve {host}, an operator can add it to PARSEGATE_PROXY_HOSTS"

_HTTPX_ERRORS: Final[Mapping[type[Exception], type[httpx.TransportError]]] = {
    httpcore.ConnectTimeout: httpx.ConnectTimeout,
    httpcore.ReadTimeout: httpx.ReadTimeout,
    httpcore.WriteTimeout: httpx.WriteTimeout,
    httpcore.PoolTimeout: httpx.PoolTimeout,
    httpcore.ConnectError: httpx.ConnectError,
    httpcore.ReadError: httpx.ReadError,
    httpcore.WriteError: httpx.WriteError,
    httpcore.UnsupportedProtocol: httpx.UnsupportedProtocol,
    httpcore.LocalProtocolError: httpx.LocalProtocolError,
    httpcore.RemoteProtocolError: httpx.RemoteProtocolError,
}


class UncheckedHost(httpx.ConnectError):
    """The guard cannot check a host, because only the proxy can resolve it."""


def system_resolver(host: str, port: int) -> list[str]:
    """Resolve a host with the operating system's resolver, keeping its order."""
    try:
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except UnicodeError as error:  # an empty or too long label, for Python's IDNA codec
        raise OSError(f"invalid host name: {host}") from error
    return list(dict.fromkeys(str(address[0]) for *_, address in found))


class MinimumRate:
    """Enforces a minimum transfer rate in each `RATE_WINDOW_S` after the first `GRACE_S`.

    Only time spent waiting for the server counts, not the time between reads.
    """

    def __init__(self, bytes_per_s: float) -> None:
        self._bytes_per_s = bytes_per_s
        self._received, self._waited_s, self._checked_s = 0, 0.0, 0.0

    def record(self, size: int, waited_s: float) -> None:
        """Count received bytes. Raises httpcore.ReadTimeout if the response is too slow."""
        self._received += size
        self._waited_s += waited_s
        elapsed_s = self._waited_s - self._checked_s
        if not self._checked_s and elapsed_s >= GRACE_S:
            self._received, self._checked_s = 0, self._waited_s
        elif self._checked_s and elapsed_s >= RATE_WINDOW_S:
            if self._received < self._bytes_per_s * elapsed_s:
                raise httpcore.ReadTimeout(f"the response is slower than {self._bytes_per_s:,.0f} bytes per second")
            self._received, self._checked_s = 0, self._waited_s


class TimeLimit(float):
    """A timeout in seconds that also carries the deadline of the whole call.

    httpcore passes each operation its request's timeout unchanged. Carrying the deadline inside it makes a reused
    connection follow the current request's deadline, without thread-local state.
    """

    deadline: float
    min_rate: MinimumRate | None

    def __new__(cls, timeout_s: float, deadline: float, min_rate: MinimumRate | None = None) -> TimeLimit:
        limit = super().__new__(cls, timeout_s)
        limit.deadline, limit.min_rate = deadline, min_rate
        return limit


def _limits(request: httpx.Request, clock: MonotonicClock) -> dict[str, float | None]:
    """Return the request's timeouts, each carrying its deadline if it has one."""
    own: Mapping[str, float | None] = request.extensions.get("timeout", {})
    deadline_s: float | None = request.extensions.get("deadline_s")
    timeouts = {operation: own.get(operation) for operation in OPERATIONS}
    if deadline_s is None:
        return timeouts
    until: float | None = request.extensions.get("until")
    deadline = clock() + deadline_s
    if until is not None:
        deadline = min(deadline, until)
    min_bytes_per_s: float | None = request.extensions.get("least_bytes_per_s")
    min_rate = None if min_bytes_per_s is None else MinimumRate(min_bytes_per_s)
    return {
        operation: TimeLimit(deadline_s if timeout_s is None else min(timeout_s, deadline_s), deadline, min_rate)
        for operation, timeout_s in timeouts.items()
    }


def _seconds_left(timeout: float | None, clock: MonotonicClock, error_type: type[Exception]) -> float | None:
    if not isinstance(timeout, TimeLimit):
        return timeout
    left = timeout.deadline - clock()
    if left <= 0:
        raise error_type(DEADLINE_EXCEEDED)
    return min(float(timeout), left)


class _DeadlineStream(httpcore.NetworkStream):
    """Limits each operation of an httpcore stream to the time remaining."""

    def __init__(self, stream: httpcore.NetworkStream, clock: MonotonicClock) -> None:
        self._stream = stream
        self._clock = clock

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        left = _seconds_left(timeout, self._clock, httpcore.ReadTimeout)
        if not isinstance(timeout, TimeLimit) or timeout.min_rate is None:
            return self._stream.read(max_bytes, left)
        started = self._clock()
        received = self._stream.read(max_bytes, left)
        timeout.min_rate.record(len(received), self._clock() - started)
        return received

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        # httpcore restarts the timeout for every partial send, so a slow reader could stretch it for ever.
        sock: socket.socket = self._stream.get_extra_info("socket")
        unsent = memoryview(buffer)
        while unsent:
            left = _seconds_left(timeout, self._clock, httpcore.WriteTimeout)
            try:
                sock.settimeout(left)
                unsent = unsent[sock.send(unsent) :]
            except TimeoutError as error:
                raise httpcore.WriteTimeout(str(error)) from error
            except OSError as error:
                raise httpcore.WriteError(str(error)) from error

    def close(self) -> None:
        # Closing alone would neither wake a thread that is reading, nor end the connection while it does.
        with suppress(OSError):
            socket.socket.shutdown(self._stream.get_extra_info("socket"), socket.SHUT_RDWR)
        self._stream.close()

    def start_tls(
        self, ssl_context: ssl.SSLContext, server_hostname: str | None = None, timeout: float | None = None
    ) -> httpcore.NetworkStream:
        try:
            left = _seconds_left(timeout, self._clock, httpcore.ConnectTimeout)
        except httpcore.ConnectTimeout:
            self.close()
            raise
        if self.get_extra_info("ssl_object") is not None:
            return NestedTls(self, ssl_context, server_hostname, timeout)
        return _DeadlineStream(self._stream.start_tls(ssl_context, server_hostname, left), self._clock)

    def get_extra_info(self, info: str) -> object:
        return self._stream.get_extra_info(info)


class _Backend(httpcore.NetworkBackend):
    """Resolves a host once, and connects only to the addresses that the guard permits."""

    def __init__(self, guard: AddressGuard | None, resolve: Resolver, clock: MonotonicClock) -> None:
        self._guard = guard
        self._resolve = resolve
        self._clock = clock
        self._sockets = httpcore.SyncBackend()

    def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[httpcore.SOCKET_OPTION] | None = None,
    ) -> httpcore.NetworkStream:
        left = _seconds_left(timeout, self._clock, httpcore.ConnectTimeout)
        until = None if left is None else self._clock() + left
        addresses = self.addresses(host, port, left)
        problem: Exception = httpcore.ConnectError(f"no address found for {host}")
        for tried, address in enumerate(addresses):
            # Split the time, so that an address that drops packets leaves some for the others.
            share = None if until is None else (until - self._clock()) / (len(addresses) - tried)
            if share is not None and share <= 0:
                raise httpcore.ConnectTimeout(f"connecting to {host} timed out")
            try:
                return self._connect(host, address, port, share)
            except (httpcore.ConnectError, httpcore.ConnectTimeout, ProxyFailed) as error:
                problem = error
        raise problem

    def addresses(self, host: str, port: int, seconds: float | None) -> Sequence[str]:
        """Return the host's permitted addresses. Raises RequestRejected if the guard rejects all of them."""
        found = self._look_up(host, port, seconds)
        return found if self._guard is None else self._guard.permitted(host, found)

    def _connect(self, host: str, address: str, port: int, seconds: float | None) -> httpcore.NetworkStream:
        return _DeadlineStream(self._sockets.connect_tcp(address, port, seconds), self._clock)

    def _look_up(self, host: str, port: int, seconds: float | None) -> Sequence[str]:
        """Resolve the host in a thread, because the system's resolver has no timeout."""
        try:
            return [str(ipaddress.ip_address(host))]
        except ValueError:
            pass
        found: queue.SimpleQueue[Sequence[str] | OSError] = queue.SimpleQueue()

        def look_up() -> None:
            try:
                found.put(self._resolve(host, port))
            except OSError as error:
                found.put(error)

        threading.Thread(target=look_up, name=f"resolve {host}", daemon=True).start()
        try:
            result = found.get(timeout=seconds)
        except queue.Empty:
            raise httpcore.ConnectTimeout(f"the DNS lookup of {host} timed out") from None
        if isinstance(result, OSError):
            raise httpcore.ConnectError(f"cannot resolve {host}: {result}")
        return result


class _ProxyMode(Enum):
    """How a request passes through a proxy."""

    FORWARD = auto()
    """Plain HTTP with the whole URL in the request line, because proxies often allow tunnels only to port 443."""
    TUNNEL = auto()
    """A tunnel to the host's name, which the proxy resolves."""
    PINNED = auto()
    """A tunnel to an address that was resolved here and passed the guard."""


class _ProxyBackend(_Backend):
    """Connects through a proxy, whose own address is exempt from the guard."""

    def __init__(self, direct: _Backend, proxy: Proxy, route: _ProxyMode, tls: ssl.SSLContext) -> None:
        super().__init__(None, direct._resolve, direct._clock)
        self._direct, self._proxy, self._route, self._tls = direct, proxy, route, tls
        self._to_proxy = _Backend(None, self._resolve, self._clock)

    def addresses(self, host: str, port: int, seconds: float | None) -> Sequence[str]:
        if self._route is not _ProxyMode.PINNED:
            return [host]
        try:
            return self._direct.addresses(host, port, seconds)
        except httpcore.ConnectError, httpcore.ConnectTimeout:
            raise UncheckedHost(f"cannot look up and check the address; {LIST_HOST.format(host=host)}") from None

    def _connect(self, host: str, address: str, port: int, seconds: float | None) -> httpcore.NetworkStream:
        proxy = self._proxy
        limit = None if seconds is None else TimeLimit(seconds, self._clock() + seconds)
        with proxy_errors(proxy):
            stream = self._to_proxy.connect_tcp(proxy.host, proxy.port, limit)
            if proxy.scheme == "https":
                stream = stream.start_tls(self._tls, proxy.host, limit)
        if self._route is not _ProxyMode.FORWARD:
            advice = LIST_HOST.format(host=host) if self._route is _ProxyMode.PINNED else ""
            open_tunnel(stream, proxy, address, port, limit, advice)
        return stream


@contextmanager
def _as_httpx() -> Iterator[None]:
    try:
        yield
    except tuple(_HTTPX_ERRORS) as error:
        raise _HTTPX_ERRORS[type(error)](str(error)) from error


class _Body(httpx.SyncByteStream):
    """The response body. Closing it returns the connection to the pool."""

    def __init__(self, response: httpcore.Response) -> None:
        self._response = response

    def __iter__(self) -> Iterator[bytes]:
        with _as_httpx():
            yield from self._response.iter_stream()

    def close(self) -> None:
        self._response.close()


@functools.cache
def _default_tls() -> ssl.SSLContext:
    """Return the default TLS context. The process shares it, because loading the CA certificates takes 20 ms."""
    try:
        return load_certificates()
    except OSError as error:
        raise BadSetting(f"SSL_CERT_FILE must be a readable file of PEM certificates: {error}") from None


class DeadlineTransport(httpx.BaseTransport):
    """An HTTP/1.1 transport with per-request deadlines, and without retries or redirects.

    `extensions["deadline_s"]` is the limit in seconds, and `extensions["until"]` caps it at a time on `clock`. Without
    `guard`, any address is allowed. `max_keepalive_connections=0` gives each request its own connection.

    With a `guard`, a proxy resolves the hosts in `PARSEGATE_PROXY_HOSTS`. With `proxy_unlisted`, which is for the
    provider's links, it also resolves public names in HTTPS URLs: the certificate proves whom it reached. Other hosts
    are resolved and checked here, and then reached by address: through the proxy if `proxy_unlisted`, else directly.

    Requests raise RequestRejected if the guard rejects the host, `ProxyFailed` if the proxy passed nothing on, and
    `httpx.TimeoutException` at the deadline.
    """

    def __init__(
        self,
        *,
        guard: AddressGuard | None = None,
        resolve: Resolver = system_resolver,
        clock: MonotonicClock = boot_seconds,
        max_connections: int = 100,
        max_keepalive_connections: int = 20,
        keepalive_s: float = 5.0,
        ssl_context: ssl.SSLContext | None = None,
        proxies: Proxies | None = None,
        proxy_unlisted: bool = True,
    ) -> None:
        self._guard, self._clock, self._tls = guard, clock, ssl_context or _default_tls()
        self._proxies, self._proxy_unlisted = proxies or Proxies({}), proxy_unlisted
        self._direct = _Backend(guard, resolve, clock)
        self._new_pool = functools.partial(
            ConnectionPool,
            ssl_context=self._tls,
            max_connections=max_connections,
            max_idle=max_keepalive_connections,
            keepalive_s=keepalive_s,
        )
        self._pool = self._new_pool(self._direct)
        self._proxy_pools: dict[tuple[Proxy, _ProxyMode], ConnectionPool] = {}

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        if self._guard is not None:
            self._guard.check_url(request.url)
        url, limits = request.url, _limits(request, self._clock)
        outgoing = httpcore.Request(
            method=request.method,
            url=httpcore.URL(scheme=url.raw_scheme, host=url.raw_host, port=url.port, target=url.raw_path),
            headers=request.headers.raw,
            content=request.stream,
            extensions={**request.extensions, "timeout": limits},
        )
        with _as_httpx():
            via = self._choose_proxy_mode(url, limits["connect"])
            response = self._pool.handle_request(outgoing) if via is None else self._send_via(*via, outgoing)
        return httpx.Response(
            status_code=response.status,
            headers=response.headers,
            stream=_Body(response),
            extensions=response.extensions,
        )

    def _choose_proxy_mode(self, url: httpx.URL, timeout: float | None) -> tuple[Proxy, _ProxyMode] | None:
        host, port = url.raw_host.decode("ascii"), url.port or DEFAULT_PORTS.get(url.scheme, 0)
        is_certified = self._proxy_unlisted and url.scheme == "https" and not is_local_name(host)
        by_name = self._guard is None or is_certified or self._proxies.may_resolve(host, port)
        if not by_name and not self._proxy_unlisted:
            return None
        try:
            proxy = self._proxies.select(url.scheme, host, port)
        except BadSetting as error:
            raise httpx.ConnectError(str(error)) from None
        if proxy is None:
            return None
        if not by_name:
            return proxy, _ProxyMode.PINNED
        if self._guard is not None:
            # The proxy has the last word, but a name that is known here to be private never reaches it.
            left = _seconds_left(timeout, self._clock, httpcore.ConnectTimeout)
            with suppress(httpcore.ConnectError, httpcore.ConnectTimeout):
                self._direct.addresses(host, port, min(left or OPTIONAL_LOOKUP_S, OPTIONAL_LOOKUP_S))
        return proxy, _ProxyMode.FORWARD if url.scheme == "http" else _ProxyMode.TUNNEL

    def _send_via(self, proxy: Proxy, route: _ProxyMode, request: httpcore.Request) -> httpcore.Response:
        pool = self._proxy_pools.get((proxy, route))
        if pool is None:
            pool = self._new_pool(_ProxyBackend(self._direct, proxy, route, self._tls))
            pool = self._proxy_pools.setdefault((proxy, route), pool)
        if route is not _ProxyMode.FORWARD:
            return pool.handle_request(request)
        url = request.url  # not the Host header, which the guard has not checked
        url.target = f"http://{authority(url.host.decode(), url.port or 80)}".removesuffix(":80").encode() + url.target
        request.headers += proxy_headers(proxy)
        response = pool.handle_request(request)
        if response.status == HTTPStatus.PROXY_AUTHENTICATION_REQUIRED:
            response.close()
            raise ProxyFailed.for_status(proxy, response.status)
        return response

    def close(self) -> None:
        for pool in (self._pool, *self._proxy_pools.values()):
            pool.close()


class _NoCookies(CookieJar):
    def extract_cookies(self, response: object, request: object) -> None:
        pass


def no_cookies() -> CookieJar:
    """Return a jar that accepts no cookies, so that calls stay independent."""
    return _NoCookies()


def guarded_client(
    allowed: Sequence[str],
    *,
    timeout: httpx.Timeout,
    resolve: Resolver = system_resolver,
    proxies: Proxies | None = None,
) -> httpx.Client:
    """Return a client for untrusted URLs (`source_url`, `callback_url`). Close it after use.

    It uses no redirects, cookies, environment settings or keep-alive. Give every request a `deadline_s`. Read bodies
    with `iter_raw` against a size limit, because a server may compress them unasked.

    `allowed` is `PARSEGATE_PRIVATE_HOSTS`. Raises BadSetting if an entry is malformed. `proxies` applies only to the
    hosts in `PARSEGATE_PROXY_HOSTS`.
    """
    transport = DeadlineTransport(
        guard=AddressGuard(allowed), resolve=resolve, max_keepalive_connections=0, proxies=proxies, proxy_unlisted=False
    )
    return httpx.Client(
        transport=transport,
        timeout=timeout,
        headers={"Accept-Encoding": "identity"},
        cookies=no_cookies(),
        follow_redirects=False,
        trust_env=False,
    )
