"""Tunnels through an HTTP proxy with CONNECT (RFC 9110, section 9.3.6).

httpcore's own tunnel reports a broken CONNECT like a broken request, which would put an unsent call in doubt.
"""

import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import httpcore
import httpx

from domain.config.proxies import Proxy, authority
from parsegate_client.certificates import VERIFY_FAILED, certificate_advice

READ_BYTES: Final = 64 * 1024


class ProxyFailed(httpx.ConnectError):
    """The proxy passed nothing on. Tenants may see the message, so it has neither its address nor its text."""

    def __init__(self, proxy: Proxy, problem: str) -> None:
        super().__init__(f"the proxy in {proxy.variable} failed: {problem}")

    @classmethod
    def for_status(cls, proxy: Proxy, status: int, advice: str = "") -> ProxyFailed:
        advice = "check the user name and password in its URL" if status == 407 else advice
        return cls(proxy, f"it returned HTTP {status}" + f"; {advice}" * bool(advice))


@contextmanager
def proxy_errors(proxy: Proxy) -> Iterator[None]:
    """Raise `ProxyFailed` for any network error."""
    try:
        yield
    except httpcore.TimeoutException:
        raise ProxyFailed(proxy, "it did not respond in time") from None
    except httpcore.ConnectError as error:
        if VERIFY_FAILED not in str(error):
            raise ProxyFailed(proxy, "cannot connect to it") from None
        advice = certificate_advice(str(error)) or "check its name and dates"
        raise ProxyFailed(proxy, f"its certificate is not trusted; {advice}") from None
    except httpcore.NetworkError, httpcore.ProtocolError:
        raise ProxyFailed(proxy, "it closed the connection or sent an invalid response") from None


def proxy_headers(proxy: Proxy) -> list[tuple[bytes, bytes]]:
    return [] if proxy.authorization is None else [(b"Proxy-Authorization", proxy.authorization)]


def open_tunnel(
    stream: httpcore.NetworkStream, proxy: Proxy, host: str, port: int, timeout: float | None, advice: str = ""
) -> None:
    """Turn a connection to the proxy into one to `host`, or close it and raise `ProxyFailed`."""
    target = authority(host, port).encode()
    url = httpcore.URL(scheme=proxy.scheme, host=proxy.host, port=proxy.port, target=target)
    request = httpcore.Request(
        "CONNECT",
        url,
        headers=[(b"Host", target), (b"User-Agent", b"parsegate"), *proxy_headers(proxy)],
        extensions={"timeout": {"read": timeout, "write": timeout}},
    )
    with proxy_errors(proxy):
        status = httpcore.HTTP11Connection(url.origin, stream).handle_request(request).status
    if not 200 <= status < 300:
        stream.close()
        raise ProxyFailed.for_status(proxy, status, advice)


class NestedTls(httpcore.NetworkStream):
    """TLS inside the TLS connection to an https:// proxy. Unlike httpcore's, it keeps the outer stream's deadlines."""

    def __init__(
        self, stream: httpcore.NetworkStream, context: ssl.SSLContext, host: str | None, timeout: float | None
    ) -> None:
        self._stream, self._incoming, self._outgoing = stream, ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        try:
            self._run(self._tls.do_handshake, timeout, httpcore.ConnectError)
        except (httpcore.NetworkError, httpcore.TimeoutException) as error:
            stream.close()
            raise httpcore.ConnectError(str(error)) from error

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        def decrypt() -> bytes:
            try:
                return self._tls.read(max_bytes)
            except ssl.SSLEOFError:  # Like a TLS socket, leave it to HTTP to notice a truncated response.
                return b""

        return self._run(decrypt, timeout, httpcore.ReadError)

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        if buffer:
            self._run(lambda: self._tls.write(buffer), timeout, httpcore.WriteError)

    def close(self) -> None:
        self._stream.close()

    def get_extra_info(self, info: str) -> object:
        return self._tls if info == "ssl_object" else self._stream.get_extra_info(info)

    def _run[T](self, operation: Callable[[], T], timeout: float | None, error_type: type[Exception]) -> T:
        while True:
            try:
                result = operation()
            except ssl.SSLWantReadError:
                self._stream.write(self._outgoing.read(), timeout)
                if received := self._stream.read(READ_BYTES, timeout):
                    self._incoming.write(received)
                else:
                    self._incoming.write_eof()
            except ssl.SSLError as error:
                raise error_type(str(error)) from error
            else:
                if error_type is not httpcore.ReadError:
                    self._stream.write(self._outgoing.read(), timeout)
                return result
