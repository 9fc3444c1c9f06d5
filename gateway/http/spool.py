"""Copies of documents that are only looked at: each lies on the disk, without a name, for as long as that takes."""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from tempfile import TemporaryFile
from typing import IO, Final
from uuid import UUID
from weakref import WeakValueDictionary

from domain.errors import OrderRefused
from domain.job.submission import size_limit
from gateway.http.bodies import Allowance, in_chunks
from gateway.http.threads import run_in

MOST_BYTES: Final = 2_000_000_000
"""Of all copies for one token together, which need not even be one that may order."""


class Copies:
    """Copies in this process.

    Args:
        max_bytes: of a document.
        most_bytes: see `MOST_BYTES`; a document of the largest size always fits.
    """

    def __init__(self, pool: ThreadPoolExecutor, max_bytes: int, *, most_bytes: int = MOST_BYTES) -> None:
        self._pool, self._max_bytes = pool, max_bytes
        self._most_bytes = max(most_bytes, max_bytes)
        self._rooms = WeakValueDictionary[UUID, Allowance]()

    @asynccontextmanager
    async def of(self, stream: AsyncIterable[bytes], filename: str, token_id: UUID) -> AsyncIterator[IO[bytes]]:
        """A copy of what comes, for the length of the block.

        Raises:
            OrderRefused: it is empty or too large.
            Problem: 503, the token's other copies are too large.
            OSError: it can't be written.
        """
        room = self._rooms.setdefault(token_id, Allowance(self._most_bytes))
        copy: IO[bytes] = await run_in(self._pool, TemporaryFile)
        size = 0
        try:
            async for chunk in in_chunks(stream):
                room.take(len(chunk))
                size += len(chunk)
                if size > self._max_bytes:
                    words = f"File {filename!r} exceeds {size_limit(self._max_bytes)}."
                    raise OrderRefused(words, reason="file_too_large")
                await run_in(self._pool, copy.write, chunk)
            if not size:
                raise OrderRefused(f"File {filename!r} is empty.", reason="file_empty")
            yield copy
        finally:
            try:
                await run_in(self._pool, copy.close)
            finally:
                room.give_back(size)
