"""An async bulkhead: a few permits per process, and never all of them for one key."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from gateway.http.problems import Problem


class Bulkhead:
    """Grants each key up to `per_key` permits, and keeps one more for other keys. Waiting uses no thread."""

    def __init__(self, per_key: int) -> None:
        self._most, self._taken = per_key, Counter[str]()
        self._waiting: dict[asyncio.Event, str] = {}

    @asynccontextmanager
    async def permit(self, holder: str, wait_s: float, busy: Problem) -> AsyncIterator[None]:
        """Hold a permit during the block. Raise `busy` if none is granted within `wait_s`."""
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
        comes = asyncio.Event()
        self._waiting[comes] = holder
        self._grant()
        try:
            await comes.wait()
        except asyncio.CancelledError:
            if self._waiting.pop(comes, None) is None:  # granted just as it was cancelled
                self.release(holder)
            raise

    def release(self, holder: str) -> None:
        self._taken[holder] -= 1
        self._taken = +self._taken  # drops zero counts
        self._grant()

    def _grant(self) -> None:
        """Grant free permits, first to the key that holds the fewest."""
        while self._waiting and self._taken.total() <= self._most:
            comes = min(self._waiting, key=lambda comes: self._taken[self._waiting[comes]])
            if self._taken[self._waiting[comes]] >= self._most:
                return
            self._taken[self._waiting.pop(comes)] += 1
            comes.set()
