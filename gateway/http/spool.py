"""Spools documents to anonymous temporary files while they are inspected."""

from collections.abc import AsyncIterable, AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from tempfile import TemporaryFile
from typing import IO, Final
from uuid import UUID
from weakref import WeakValueDictionary

from domain.errors import RequestRejected
from domain.job.submission import describe_size_limit
from gateway.http.bodies import ByteQuota, in_chunks
from gateway.http.threads import run_in

MAX_BYTES_PER_TOKEN: Final = 2_000_000_000
"""Bounds the disk space that one token can use, even a read-only one."""


class Spool:
    """Temporary files of at most `max_bytes` each. A token's quota always fits one file of that size."""

    def __init__(
        self, pool: ThreadPoolExecutor, max_bytes: int, *, max_bytes_per_token: int = MAX_BYTES_PER_TOKEN
    ) -> None:
        self._pool, self._max_bytes = pool, max_bytes
        self._max_bytes_per_token = max(max_bytes_per_token, max_bytes)
        self._quotas = WeakValueDictionary[UUID, ByteQuota]()

    @asynccontextmanager
    async def write(self, stream: AsyncIterable[bytes], filename: str, token_id: UUID) -> AsyncIterator[IO[bytes]]:
        """Copy a stream to a temporary file that exists for the duration of the block.

        Raises:
            RequestRejected: the file is empty or too large.
            Problem: 503, the token's quota is exhausted.
            OSError: the file cannot be written.
        """
        quota = self._quotas.setdefault(token_id, ByteQuota(self._max_bytes_per_token))
        copy: IO[bytes] = await run_in(self._pool, TemporaryFile)
        size = 0
        try:
            async for chunk in in_chunks(stream):
                quota.acquire(len(chunk))
                size += len(chunk)
                if size > self._max_bytes:
                    detail = f"File {filename!r} exceeds {describe_size_limit(self._max_bytes)}."
                    raise RequestRejected(detail, reason="file_too_large")
                await run_in(self._pool, copy.write, chunk)
            if not size:
                raise RequestRejected(f"File {filename!r} is empty.", reason="file_empty")
            yield copy
        finally:
            try:
                await run_in(self._pool, copy.close)
            finally:
                quota.release(size)
