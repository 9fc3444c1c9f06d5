"""Turns at what takes long: a few at once in this process, and never all of them for one tenant, or token."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from gateway.http.problems import Problem


class Bulkhead:
    """Turns in the event loop: who waits for one takes no thread.

    Args:
        most: how many each may have at once. There is one more, for the others.
    """

    def __init__(self, per_key: int) -> None:
        self._most, self._taken = per_key, Counter[str]()
        self._waiting: dict[asyncio.Event, str] = {}

    @asynccontextmanager
    async def permit(self, holder: str, wait_s: float, busy: Problem) -> AsyncIterator[None]:
        """A turn for the length of the block.

        Raises:
            Problem: `busy`, none came in time.
        """
        try:
            async with asyncio.timeout(wait_s):
                await self.acquire(holder)
        except TimeoutError:
            raise busy from None
        try:
            yield
        finally:
            self.release(holder)

    async def acquire(self, holder: str) -> None:
        """Wait for a turn; end it with `leave`."""
        comes = asyncio.Event()
        self._waiting[comes] = holder
        self._grant()
        try:
            await comes.wait()
        except asyncio.CancelledError:
            if self._waiting.pop(comes, None) is None:  # it came at the same moment
                self.release(holder)
            raise

    def release(self, holder: str) -> None:
        """A turn is over."""
        self._taken[holder] -= 1
        self._taken = +self._taken  # who has none any more is forgotten
        self._grant()

    def _grant(self) -> None:
        """Give the free turns to those who wait, of the holder with the fewest first."""
        while self._waiting and self._taken.total() <= self._most:
            comes = min(self._waiting, key=lambda comes: self._taken[self._waiting[comes]])
            if self._taken[self._waiting[comes]] >= self._most:
                return
            self._taken[self._waiting.pop(comes)] += 1
            comes.set()
