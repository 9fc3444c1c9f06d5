"""Builds the responses that carry a result.

A large one takes up to 30 times its size in memory, and holds the interpreter for seconds, so a child process builds
it. Every body is complete before its status is sent, so that a failure halfway is never a 200.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from tempfile import SpooledTemporaryFile
from typing import IO, Final

import falcon.asgi

from domain.errors import ResultLost
from gateway.dependencies import Dependencies
from gateway.http.connection import disconnected
from gateway.http.problems import Problem
from gateway.http.result_child import Pieces, write_in_child, write_pieces
from gateway.http.threads import run_in
from models.jobs.redo import has_later_retry
from models.storage.results import file_checksum, markdown_size, open_markdown
from models.storage.store import CHUNK_BYTES, Store
from models.tables import Job

LARGE_BYTES: Final = 2 * 1024 * 1024
"""The Markdown of about 600 full pages. From here on, a response takes about as long as a process takes to start."""
MAX_MEMORY_BYTES: Final = 4 * 1024 * 1024
"""A longer body waits for its client in a temporary file."""
MAX_WAIT_S: Final = 900.0
"""How long a request waits for its turn. It is longer than any client's timeout."""


class Body:
    """A complete body in an open file. `send` or `close` it."""

    def __init__(self, dependencies: Dependencies, file: IO[bytes], stack: ExitStack) -> None:
        self._pool = dependencies.pool
        self._stack = stack
        self.file = file
        self.size = file.seek(0, os.SEEK_END)
        self._remaining = self.size
        file.seek(0)

    async def checksum(self) -> str:
        """Return the SHA-256 of the whole body."""
        return await run_in(self._pool, file_checksum, self.file)

    async def send(self, resp: falcon.asgi.Response, byte_range: tuple[int, int] | None = None) -> None:
        """Respond with the body, or with its bytes from the first to the last of `byte_range`."""
        first, last = byte_range or (0, self.size - 1)
        self.file.seek(first)
        self._remaining = last + 1 - first
        if self._remaining > CHUNK_BYTES:
            resp.content_length = self._remaining
            resp.stream = self
            return
        with self._stack:
            resp.data = await run_in(self._pool, self.file.read, self._remaining)

    def __aiter__(self) -> Body:
        return self

    async def __anext__(self) -> bytes:
        chunk = await run_in(self._pool, self.file.read, min(self._remaining, CHUNK_BYTES))
        if not chunk:
            raise StopAsyncIteration
        self._remaining -= len(chunk)
        return chunk

    async def close(self) -> None:
        """Release the file. Falcon calls this however a streamed response ends."""
        await run_in(self._pool, self._stack.close)


def is_large(job: Job) -> bool:
    """True if a job's result is too large to decode in the gateway's process. It queries the database."""
    return markdown_size(job) > LARGE_BYTES


async def markdown_body(dependencies: Dependencies, job: Job) -> Body:
    """The stored Markdown of `job`'s result, which needs no building."""

    def read() -> Awaitable[Body]:
        return _open(dependencies, open_markdown(dependencies.store, job))

    return await _read_old_or_new(dependencies, job, read)


async def build_body(
    dependencies: Dependencies, req: falcon.asgi.Request, job: Job, pieces: Pieces, *, in_child: bool
) -> Body:
    """Build a body from `job`'s result, in a thread or in a child process. The request's own body must have been read.

    `pieces` must read the result through this `job` object, and may be called twice.

    Raises:
        ParsegateError, Problem: from `pieces`.
        StoreUnavailable: the body cannot be written.
        Problem: 503 its turn did not come in time, 499 the client has left.
    """
    return await _read_old_or_new(dependencies, job, partial(_build, dependencies, req, job, pieces, in_child=in_child))


async def _read_old_or_new(dependencies: Dependencies, job: Job, read: Callable[[], Awaitable[Body]]) -> Body:
    """Read a job's result, or the one with which a retry has just replaced it.

    The retry is looked up here, because a child process has no database. It may have begun during the first read.
    """
    try:
        return await read()
    except ResultLost:
        if not await run_in(dependencies.pool, has_later_retry, job):
            raise
    job.accepts_retry_result = True
    return await read()


async def _open(dependencies: Dependencies, opening: AbstractContextManager[IO[bytes]]) -> Body:
    """Enter `opening`, which may block."""
    stack = ExitStack()
    return Body(dependencies, await run_in(dependencies.pool, stack.enter_context, opening), stack)


async def _build(
    dependencies: Dependencies, req: falcon.asgi.Request, job: Job, pieces: Pieces, *, in_child: bool
) -> Body:
    if not in_child:
        return await _open(dependencies, _spooled(pieces, dependencies.store))
    building = asyncio.create_task(_build_in_child(dependencies, job.tenant, pieces))
    left = asyncio.create_task(disconnected(req))
    try:
        await asyncio.wait([building, left], return_when=asyncio.FIRST_COMPLETED)
        if not building.done():
            # A client that times out and repeats its request must not wait behind its earlier ones.
            raise Problem(499, "client_disconnected", "The client closed the connection.")
        return building.result()
    finally:
        building.cancel()
        left.cancel()


@contextmanager
def _spooled(pieces: Pieces, store: Store) -> Iterator[IO[bytes]]:
    with SpooledTemporaryFile(MAX_MEMORY_BYTES) as file:
        write_pieces(pieces, store, file)
        yield file


async def _build_in_child(dependencies: Dependencies, tenant: str, pieces: Pieces) -> Body:
    async with dependencies.large_results.permit(tenant, wait_s=MAX_WAIT_S):
        with ExitStack() as stack:
            file = stack.enter_context(await run_in(dependencies.pool, dependencies.store.temporary_file))
            await write_in_child(pieces, dependencies.store, file)
            return Body(dependencies, file, stack.pop_all())
