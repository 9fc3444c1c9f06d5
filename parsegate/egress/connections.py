"""A pool of HTTP/1.1 connections that many threads can share at a constant cost per request.

httpcore's own pool polls every idle socket twice for each request. With more connections than it keeps alive, it may
also close one that it has just given to another thread.
"""

import ssl
import threading
from collections.abc import Callable, Iterator
from functools import partial

import httpcore


class ConnectionPool:
    """Lends each request a connection of its own. Thread-safe."""

    def __init__(
        self,
        network_backend: httpcore.NetworkBackend,
        *,
        ssl_context: ssl.SSLContext,
        max_connections: int,
        max_idle: int,
        keepalive_s: float,
    ) -> None:
        self._connect = partial(
            httpcore.HTTPConnection,
            ssl_context=ssl_context,
            keepalive_expiry=keepalive_s,
            network_backend=network_backend,
        )
        self._max_idle = max_idle
        self._permits = threading.Semaphore(max_connections)
        self._lock = threading.Lock()
        self._idle: list[httpcore.HTTPConnection] = []
        """The most recently used is last."""
        self._busy: set[httpcore.HTTPConnection] = set()

    def handle_request(self, request: httpcore.Request) -> httpcore.Response:
        """Send a request. Closing the response returns its connection. Raises httpcore's errors."""
        if request.url.scheme not in {b"http", b"https"}:
            raise httpcore.UnsupportedProtocol("the URL must start with http:// or https://")
        origin = request.url.origin
        if not self._permits.acquire(timeout=request.extensions.get("timeout", {}).get("pool")):
            raise httpcore.PoolTimeout("no connection became free")
        connection = self._take_idle(origin) or self._connect(origin)
        with self._lock:
            self._busy.add(connection)
        try:
            response = connection.handle_request(request)
        except BaseException:
            connection.close()
            self._give_back(connection)
            raise
        body = _Body(response, partial(self._give_back, connection))
        return httpcore.Response(
            response.status, headers=response.headers, content=body, extensions=response.extensions
        )

    def close(self) -> None:
        """Close all connections, including those in use."""
        with self._lock:
            connections = [*self._idle, *self._busy]
            self._idle.clear()
        for connection in connections:
            connection.close()

    def _take_idle(self, origin: httpcore.Origin) -> httpcore.HTTPConnection | None:
        with self._lock:
            # The oldest are otherwise never looked at again after a burst.
            while len(self._idle) > 1 and self._idle[0].has_expired():
                self._idle.pop(0).close()
            for index in reversed(range(len(self._idle))):
                if self._idle[index].can_handle_request(origin):
                    connection = self._idle.pop(index)
                    if not connection.has_expired():  # This also notices that the server has closed it.
                        return connection
                    connection.close()
        return None

    def _give_back(self, connection: httpcore.HTTPConnection) -> None:
        with self._lock:
            self._busy.remove(connection)
            if not connection.is_closed():
                self._idle.append(connection)
            if len(self._idle) > self._max_idle:
                self._idle.pop(0).close()
        self._permits.release()


class _Body:
    """A response's body that calls `on_close` once. httpcore closes the connection unless the body was read whole."""

    def __init__(self, response: httpcore.Response, on_close: Callable[[], None]) -> None:
        self._response = response
        self._on_close = on_close
        self._is_closed = False

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._response.iter_stream()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            try:
                self._response.close()
            finally:
                self._on_close()
