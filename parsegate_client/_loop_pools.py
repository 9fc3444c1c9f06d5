"""Gives each event loop that uses an `AsyncClient` connections of its own, and closes them when the loop ends.

Only the loop that opened a connection can use or close it. The rules of `ProcessPools` hold here too.
"""

from __future__ import annotations

import asyncio
import os
import weakref
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from typing import Final, TypeAlias

import httpx

from parsegate_client._cancel_safe import CancelSafeHttp
from parsegate_client._process_pools import CLOSED

MAX_STOPPED_LOOPS: Final = 4
"""A stopped loop may run again, so it keeps its connections. This limit frees the loops that a program never closes."""

Loop = asyncio.AbstractEventLoop | None
"""None stands for another library's loop, such as Trio's, where the calls that need no file or pause work."""
Http: TypeAlias = "httpx.AsyncClient | CancelSafeHttp"
"""In quotes, because a program's tests may have replaced httpx's class when this module is imported."""


class LoopPools:
    """An httpx client for each event loop of each process."""

    def __init__(self, open_http: Callable[[], httpx.AsyncClient]) -> None:
        self._open_http = open_http
        # The first one is made now, so that the constructor reads the proxy settings and reports bad ones.
        self._unused = [open_http()]
        self._by_pid: dict[int, dict[Loop, _Pool]] = {}
        self._is_closed = False

    async def current(self) -> Http:
        """Return the running loop's httpx client. Raises `RuntimeError` after `aclose`."""
        if self._is_closed:
            raise RuntimeError(CLOSED)
        loop = _running_loop()
        pool = self._pools.get(loop)
        if pool is None or pool.http.is_closed:
            self._forget_ended_loops()
            http = self._unused_http() if loop is None else CancelSafeHttp(self._unused_http)
            pool = _Pool(http)
            self._pools[loop] = pool
            await pool.close_at_shutdown()
        return pool.http

    async def aclose(self) -> None:
        """Close the running loop's connections, and ask this process's other loops to close theirs."""
        self._is_closed = True
        self._forget_ended_loops()
        for loop, pool in self._pools.copy().items():
            if loop is _running_loop():
                await pool.http.aclose()
            elif loop is not None:
                with suppress(RuntimeError):  # The loop has just been closed.
                    loop.call_soon_threadsafe(pool.start_closing)

    @property
    def _pools(self) -> dict[Loop, _Pool]:
        """This process's pools, oldest first. Other threads change them, so iterate over a copy."""
        return self._by_pid.setdefault(os.getpid(), {})

    def _unused_http(self) -> httpx.AsyncClient:
        with suppress(IndexError):
            return self._unused.pop()
        return self._open_http()

    def _forget_ended_loops(self) -> None:
        """Drop the pools of ended loops. The garbage collector closes the sockets of one that skipped its shutdown."""
        idle = [loop for loop in self._pools.copy() if loop is not None and not loop.is_running()]
        closed = [loop for loop in idle if loop.is_closed()]
        stopped = [loop for loop in idle if not loop.is_closed()]
        for loop in closed + stopped[:-MAX_STOPPED_LOOPS]:
            self._pools.pop(loop, None)


class _Pool:
    """One loop's connections."""

    def __init__(self, http: Http) -> None:
        self.http = http
        self.pid = os.getpid()
        self._closing: asyncio.Task[None] | None = None

    async def close_at_shutdown(self) -> None:
        """Have the running loop close the connections when it shuts down.

        asyncio has no hook for that, but `asyncio.run` ends by closing every unfinished asynchronous generator.
        """
        generator = _close_when_finished(weakref.ref(self))
        await anext(generator)
        # A loop refers to its generators only weakly. This keeps the generator for as long as the pool.
        weakref.finalize(self, _finish, generator).atexit = False

    def start_closing(self) -> None:
        self._closing = asyncio.create_task(self.http.aclose())


async def _close_when_finished(reference: weakref.ref[_Pool]) -> AsyncGenerator[None, None]:
    """Close a pool, unless it was dropped: its sockets' numbers may belong to other connections by now."""
    try:
        yield
    finally:
        pool = reference()
        if pool is not None and pool.pid == os.getpid():
            await pool.http.aclose()


def _finish(generator: AsyncGenerator[None, None]) -> None:
    """End a dropped pool's generator here. asyncio would start a task for it, in a loop that may never run again."""
    with suppress(StopIteration, RuntimeError):  # The latter means that its loop is ending it already.
        generator.aclose().send(None)


def _running_loop() -> Loop:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None
