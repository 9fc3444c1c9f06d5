"""An async bulkhead: limits concurrent work in this process, so that no tenant or token starves the others."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Hashable, Sequence
from contextlib import asynccontextmanager

from gateway.http.problems import RETRY_AFTER_S, Problem

Keys = Sequence[Hashable]


class Bulkhead:
    """Grants permits up to a total, and up to a limit for each of the caller's keys. Waiting uses no thread.

    Args:
        per_key: one limit for each key that callers pass, such as a tenant and then a token.
        busy: the error for a caller that gets no permit. A copy is raised, with `Retry-After`.
    """

    def __init__(self, total: int, *per_key: int, busy: Problem) -> None:
        self._limits, self._busy = (total, *per_key), busy
        self._held = Counter[Keys]()
        """Permits by key prefix. The empty prefix counts all of them."""
        self._waiting: dict[asyncio.Event, Keys] = {}

    @classmethod
    def per_caller(cls, total: int, per_token: int, *, busy: Problem) -> Bulkhead:
        """Return a bulkhead keyed by tenant and token id. One tenant may use three quarters of the total."""
        return cls(total, total * 3 // 4, per_token, busy=busy)

    def check(self, *keys: Hashable) -> None:
        """Raise `busy` if no permit is free for these keys."""
        if not self._has_room(keys):
            raise self._rejection()

    @asynccontextmanager
    async def permit(self, *keys: Hashable, wait_s: float = 0) -> AsyncIterator[None]:
        """Hold a permit during the block. Raise `busy` if none is granted within `wait_s`."""
        try:
            async with asyncio.timeout(wait_s):
                await self.acquire(*keys)
        except TimeoutError:
            raise self._rejection() from None
        try:
            yield
        finally:
            self.release(*keys)

    async def acquire(self, *keys: Hashable) -> None:
        """Wait for a permit."""
        granted = asyncio.Event()
        self._waiting[granted] = keys
        self._grant()
        try:
            await granted.wait()
        except asyncio.CancelledError:
            if self._waiting.pop(granted, None) is None:  # granted just as it was cancelled
                self.release(*keys)
            raise

    def release(self, *keys: Hashable) -> None:
        self._held -= Counter(_prefixes(keys))
        self._grant()

    def _grant(self) -> None:
        """Grant free permits, first to the waiter whose keys hold the fewest."""
        while eligible := [granted for granted, keys in self._waiting.items() if self._has_room(keys)]:
            granted = min(eligible, key=lambda waiter: self._held[self._waiting[waiter]])
            self._held.update(_prefixes(self._waiting.pop(granted)))
            granted.set()

    def _has_room(self, keys: Keys) -> bool:
        return all(self._held[prefix] < limit for prefix, limit in zip(_prefixes(keys), self._limits, strict=True))

    def _rejection(self) -> Problem:
        busy = self._busy
        return Problem(busy.status_code, busy.reason, busy.detail, headers={"Retry-After": str(RETRY_AFTER_S)})


def _prefixes(keys: Keys) -> list[Keys]:
    return [keys[:length] for length in range(len(keys) + 1)]
