"""The asyncio client."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager, closing
from datetime import date
from itertools import count
from pathlib import Path
from typing import Any

import httpx

from parsegate_client import _jobs, _many, _money, _results
from parsegate_client._connection import MAX_RETRIES, TIMEOUT_S, Connection
from parsegate_client._jobs import DocumentId, JobId
from parsegate_client._loop_pools import LoopPools
from parsegate_client._many import CONCURRENCY, Input, Outcome
from parsegate_client._results import Destination, Part
from parsegate_client._steps import Block, Operation, Receive, Send, Sleep, Step, T
from parsegate_client._uploads import Source, UploadStream
from parsegate_client.records import Artifact, Budget, Deletion, Job, Quote, Result, Usage


class AsyncClient:
    """A client for asyncio, with the arguments, methods and errors of `Client`. Files are used from worker threads.

    Event loops, threads and forked processes may share it. Cancelling a call stops the waiting, not the job.
    """

    def __init__(
        self,
        base_url: str | None = None,
        token: str | None = None,
        *,
        timeout: float = TIMEOUT_S,
        max_retries: int = MAX_RETRIES,
        verify: ssl.SSLContext | bool = True,
        check_server: bool = True,
    ) -> None:
        self._connection = Connection(
            base_url, token, timeout=timeout, max_retries=max_retries, check_server=check_server
        )
        self.base_url = self._connection.base_url
        self._pools = LoopPools(self._connection.http_factory(httpx.AsyncClient, verify))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.base_url!r})"

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close this process's connections. Jobs continue on the server."""
        await self._pools.aclose()

    async def ping(self) -> None:
        """Check that the server is up and is Parsegate, without retries and without sending the token."""
        await self._run(self._connection.identify())

    async def parse(
        self, source: Source, *, timeout: float | None = None, include: Collection[Part] = (), **fields: Any
    ) -> Result:
        """Submit a document (billable), wait for it and return its result. See `submit`, `wait` and `result`."""
        return await self._run(_results.parse(self._connection, source, timeout, include, fields))

    async def parse_many(
        self,
        sources: Iterable[Input] | AsyncIterable[Input],
        *,
        concurrency: int = CONCURRENCY,
        timeout: float | None = None,
        include: Collection[Part] = (),
        **fields: Any,
    ) -> AsyncGenerator[Outcome, None]:
        """Parse documents (billable), `concurrency` at a time, and yield an outcome for each as it finishes."""
        _many.check_arguments(sources, concurrency, fields)
        inputs, indexes = _iterate(sources), count()
        running: set[asyncio.Future[Any]] = set()
        # The next input is awaited beside the jobs, so that a slow source does not delay finished results.
        reading: asyncio.Future[Input] | None = None
        end: BaseException | None = None
        try:
            while running or end is None:
                if end is None and reading is None and len(running) < concurrency:
                    running.add(reading := asyncio.ensure_future(anext(inputs)))
                done, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                if reading is not None and reading in done:
                    done.remove(reading)
                    if (end := reading.exception()) is None:
                        operation = _many.parse_one(
                            self._connection, next(indexes), reading.result(), timeout, include, fields
                        )
                        running.add(asyncio.ensure_future(self._run(operation)))
                    reading = None
                for task in done:
                    yield task.result()
            if not isinstance(end, StopAsyncIteration):
                raise end
        finally:
            for task in running:
                task.cancel()
            await asyncio.gather(*running, return_exceptions=True)

    async def submit(
        self, source: Source, *, filename: str | None = None, idempotency_key: str | None = None, **fields: Any
    ) -> Job:
        """Submit a document (billable) and return its job without waiting."""
        fields |= {"filename": filename, "idempotency_key": idempotency_key}
        return await self._run(_jobs.submit(self._connection, source, fields))

    async def job(self, job_id: JobId) -> Job:
        """Get a job."""
        return await self._run(_jobs.get(self._connection, job_id))

    async def jobs(self, **filters: Any) -> AsyncIterator[Job]:
        """Yield every job that matches the filters of ``GET /v1/documents``, newest first. `limit` is the page size."""
        following: Mapping[str, Any] | None = filters
        while following is not None:
            page, following = await self._run(_jobs.list_page(self._connection, following))
            for job in page:
                yield job

    async def wait(self, job_id: JobId, timeout: float | None = None) -> Job:
        """Wait until a job has ended, with or without a result, and return it."""
        return await self._run(_jobs.wait(self._connection, job_id, timeout))

    async def cancel(self, job_id: JobId) -> Job:
        """Cancel a job. Raises `Conflict` if it has already ended."""
        return await self._run(_jobs.cancel(self._connection, job_id))

    async def cancel_unsent(self, job_id: JobId) -> Job:
        """Cancel a job only if that is free. Raises `Conflict` if the provider has it, or it has ended."""
        return await self._run(_jobs.cancel_unsent(self._connection, job_id))

    async def retry(
        self, job_id: JobId, *, tier: str | None = None, request_id: str | None = None, **fields: Any
    ) -> Job:
        """Create a new job (billable) for a document whose job ended without a result, optionally on another tier.

        `request_id` is a UUID for the request's `Correlation-Id` header. It does not change the job's correlation id.
        If local mode was chosen for the document, the retry stays local unless `fields` has ``upload_local=True``.
        """
        return await self._run(_jobs.retry(self._connection, job_id, {"tier": tier, **fields}, request_id))

    async def delete_document(
        self, document_id: DocumentId, *, tenant: str | None = None, block_unseen: bool = False
    ) -> Deletion:
        """Delete a document by your id for it, and cancel its jobs. Repeating the call is safe."""
        return await self._run(_jobs.delete_document(self._connection, document_id, tenant, block_unseen=block_unseen))

    async def result(self, job_id: JobId, *, include: Collection[Part] = ()) -> Result:
        """Get a job's result. `include` adds any of `items`, `metadata`, `forms` and the list of `artifacts`."""
        return await self._run(_results.result(self._connection, job_id, include))

    async def artifacts(self, job_id: JobId) -> list[Artifact]:
        """List a result's images and other files."""
        return await self._run(_results.artifacts(self._connection, job_id))

    async def download(self, job_id: JobId, name: str, destination: Destination) -> Path:
        """Stream an artifact to a file, or into an existing folder. The file appears only once it is complete."""
        return await self._run(_results.download(self._connection, job_id, name, destination))

    async def download_all(self, job_id: JobId, directory: Destination) -> dict[str, Path]:
        """Save all artifacts and return their paths by name. If one is missing, raises `NotFound` after the rest."""
        return await self._run(_results.download_all(self._connection, job_id, directory))

    async def quote(self, source: Source | Sequence[Source] | None = None, **fields: Any) -> Quote:
        """Get the maximum cost of a document, a list of documents, or a number of `pages`. Nothing is billed."""
        return await self._run(_money.quote(self._connection, source, fields))

    async def budgets(self) -> list[Budget]:
        """List the budgets that the token may see."""
        return await self._run(_money.budgets(self._connection))

    async def remove_budget(self, name: str) -> int:
        """Remove a budget, such as `tenant:acme/month`, with an admin token. Return how many jobs that releases."""
        return await self._run(_money.remove_budget(self._connection, name))

    async def usage(
        self,
        by: str | list[str] | None = None,
        *,
        since: date | str | None = None,
        until: date | str | None = None,
        tenant: str | None = None,
    ) -> Usage:
        """Get settled usage, grouped by day unless `by` names one or several other groupings."""
        return await self._run(
            _money.usage(self._connection, {"by": by, "since": since, "until": until, "tenant": tenant})
        )

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        json: Any = None,
        files: Any = None,
        data: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> httpx.Response:
        """Call any route, with httpx's arguments. A write is repeated only if that cannot apply it twice."""
        return await self._run(
            self._connection.call(
                method, path, params=params, json=json, files=files, data=data, headers=headers, timeout=timeout
            )
        )

    @asynccontextmanager
    async def stream(
        self, method: str, path: str, params: Mapping[str, Any] | None = None
    ) -> AsyncIterator[httpx.Response]:
        """Call any route, and leave the response's body to be read in the block."""
        response = await self._run(self._connection.stream(method, path, params))
        async with aclosing(response):
            with self._connection.reading():
                yield response

    async def _run(self, operation: Operation[T]) -> T:
        with closing(operation):
            try:
                step = next(operation)
                while True:
                    try:
                        value = await self._perform(step)
                    except Exception as error:  # noqa: BLE001 - the operation decides
                        step = operation.throw(error)
                    else:
                        step = operation.send(value)
            except StopIteration as end:
                result: T = end.value
                return result

    async def _perform(self, step: Step) -> object:
        match step:
            case Send(request):
                if isinstance(request.stream, UploadStream):
                    request.stream = _ReadInThreads(request.stream)
                http = await self._pools.current()
                return await http.send(request, stream=True)
            case Receive(response, write):
                async with aclosing(response):
                    if write is None:
                        return await response.aread()
                    async for chunk in response.aiter_bytes():
                        await asyncio.to_thread(write, chunk)
                return None
            case Sleep(seconds):
                await asyncio.sleep(seconds)
                return None
            case Block(function):
                return await asyncio.to_thread(function)


class _ReadInThreads(httpx.AsyncByteStream):
    """An upload whose files are read outside the event loop, which httpx does not do by itself."""

    def __init__(self, upload: UploadStream) -> None:
        self._chunks = iter(upload)

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        chunk = await asyncio.to_thread(next, self._chunks, None)
        if chunk is None:
            raise StopAsyncIteration
        return chunk


async def _iterate(sources: Iterable[Input] | AsyncIterable[Input]) -> AsyncIterator[Input]:
    if isinstance(sources, AsyncIterable):
        async for item in sources:
            yield item
    else:
        for item in sources:
            yield item
