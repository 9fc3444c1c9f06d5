"""Keeps a cancelled request from holding its connection for good.

A cancellation can leave a connection in httpx's pool that is never used or closed (encode/httpcore#1093).
Only closing the whole httpx client frees it. So each request borrows a client that no other request is using.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any, Literal

import httpx

from parsegate_client._connection import KEEP_ALIVE_S, MAX_CONNECTIONS
from parsegate_client._process_pools import CLOSED


class CancelSafeHttp:
    """Stands in for an httpx client in one asyncio loop."""

    def __init__(self, open_http: Callable[[], httpx.AsyncClient]) -> None:
        self.is_closed = False
        self._open_http = open_http
        self._permits = asyncio.Semaphore(MAX_CONNECTIONS)
        self._links: set[_Link] = set()
        self._idle: deque[_Link] = deque()

    async def send(self, request: httpx.Request, *, stream: Literal[True]) -> httpx.Response:
        """Send a request once a connection is free. The caller must close the response."""
        link = await self._borrow()
        request.extensions["trace"] = link.trace
        try:
            response = await link.http.send(request, stream=stream)
        except BaseException as error:
            # After a network error, httpx has closed the connection itself.
            await self.give_back(link, is_reusable=isinstance(error, httpx.TransportError))
            raise
        if response.is_closed:  # A mock or an event hook has read it, so httpx will not close its body again.
            await self.give_back(link, is_reusable=True)
            return response
        assert isinstance(response.stream, httpx.AsyncByteStream)
        response.stream = _Body(response.stream, self, link)
        return response

    async def aclose(self) -> None:
        """Close every connection, including those in use."""
        self.is_closed = True
        while self._links:
            await self._links.pop().aclose()

    async def give_back(self, link: _Link, *, is_reusable: bool) -> None:
        """Let the next request start, on this connection or on a new one."""
        self._permits.release()
        if is_reusable:
            link.expires_at = time.monotonic() + KEEP_ALIVE_S
            self._idle.append(link)
        else:
            await self._discard(link)

    async def _borrow(self) -> _Link:
        # The newest one is used next, and then replaces an expired connection by itself.
        while len(self._idle) > 1 and self._idle[0].expires_at < time.monotonic():
            await self._discard(self._idle.popleft())
        await self._permits.acquire()
        try:
            return self._free_link()
        except BaseException:
            self._permits.release()
            raise

    def _free_link(self) -> _Link:
        if self.is_closed:
            raise RuntimeError(CLOSED)
        if self._idle:
            return self._idle.pop()
        link = _Link(self._open_http())
        self._links.add(link)
        return link

    async def _discard(self, link: _Link) -> None:
        self._links.discard(link)
        await link.aclose()


class _Link:
    """An httpx client that serves one request at a time, and so has one connection."""

    def __init__(self, http: httpx.AsyncClient) -> None:
        self.http = http
        self.expires_at = 0.0
        self._socket: Any = None

    async def trace(self, event: str, details: Mapping[str, Any]) -> None:
        """Remember the socket, which httpx leaves open if the TLS handshake is cancelled."""
        if event.endswith(".connect_tcp.complete"):
            self._socket = details["return_value"]

    async def aclose(self) -> None:
        try:
            await self.http.aclose()
        finally:
            if self._socket is not None:
                await self._socket.aclose()


class _Body(httpx.AsyncByteStream):
    """A response's body. Its connection is reused only if it was read and closed without interruption."""

    def __init__(self, stream: httpx.AsyncByteStream, owner: CancelSafeHttp, link: _Link) -> None:
        self._stream = stream
        self._owner = owner
        self._link = link
        self._is_read = False

    async def __aiter__(self) -> AsyncIterator[bytes]:
        async for chunk in self._stream:
            yield chunk
        self._is_read = True

    async def aclose(self) -> None:
        is_reusable = False
        try:
            await self._stream.aclose()
            is_reusable = self._is_read
        finally:
            await self._owner.give_back(self._link, is_reusable=is_reusable)
