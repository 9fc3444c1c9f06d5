"""The synchronous client."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Collection, Generator, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from datetime import date
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import httpx

from parsegate_client import _jobs, _many, _money, _results
from parsegate_client._connection import MAX_RETRIES, TIMEOUT_S, Connection
from parsegate_client._jobs import DocumentId, JobId
from parsegate_client._many import CONCURRENCY, Input, Outcome
from parsegate_client._process_pools import ProcessPools
from parsegate_client._results import Destination, Part
from parsegate_client._steps import Block, Operation, Receive, Send, Sleep, Step, T
from parsegate_client._uploads import Source
from parsegate_client.records import Artifact, Budget, Deletion, Job, Quote, Result, Usage


class _Abandoned(BaseException):
    """The caller no longer wants this operation's result."""


class Client:
    """A client for one Parsegate server. Threads and forked processes may share it.

    Args:
        base_url: the server's URL, with any path prefix. Default: `PARSEGATE_URL`, or http://127.0.0.1:8080.
        token: an API token. Default: `PARSEGATE_TOKEN`.
        timeout: the seconds that one request may go without progress.
        max_retries: how often to repeat a request that failed temporarily.
        verify: an SSL context, for a private certificate authority or a client certificate.
        check_server: whether to check at ``/healthz`` that the server is Parsegate before sending it the token.

    Every call may raise `ConnectionFailed` or `APIError`.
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
        self._pools = ProcessPools(self._connection.http_factory(httpx.Client, verify))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.base_url!r})"

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close this process's connections. Jobs continue on the server."""
        self._pools.close()

    def ping(self) -> None:
        """Check that the server is up and is Parsegate, without retries and without sending the token."""
        self._run(self._connection.identify())

    def parse(
        self, source: Source, *, timeout: float | None = None, include: Collection[Part] = (), **fields: Any
    ) -> Result:
        """Submit a document (billable), wait for it and return its result. See `submit`, `wait` and `result`.

        Raises:
            JobFailed: the job failed, was rejected or was cancelled.
            WaitTimeout: the job did not finish in time, or is deferred (`JobDeferred`).
        """
        return self._run(_results.parse(self._connection, source, timeout, include, fields))

    def parse_many(
        self,
        sources: Iterable[Input],
        *,
        concurrency: int = CONCURRENCY,
        timeout: float | None = None,
        include: Collection[Part] = (),
        **fields: Any,
    ) -> Generator[Outcome, None, None]:
        """Parse documents (billable), `concurrency` at a time, and yield an outcome for each as it finishes.

        `sources` is read only as far as needed. An entry may be a pair of a source and fields of its own.
        If the caller stops early, jobs that were already submitted continue on the server.
        """
        _many.check_arguments(sources, concurrency, fields)
        finished: SimpleQueue[Future[Outcome]] = SimpleQueue()
        stop, pool = threading.Event(), ThreadPoolExecutor(concurrency, "parsegate")
        running, input_error = 0, None
        try:
            try:
                for index, item in enumerate(sources):
                    operation = _many.parse_one(self._connection, index, item, timeout, include, fields)
                    pool.submit(self._run, operation, stop).add_done_callback(finished.put)
                    running += 1
                    while running >= concurrency or not finished.empty():
                        running -= 1
                        yield finished.get().result()
            except Exception as error:  # noqa: BLE001 - raised after the results that are already paid for
                input_error = error
            for _ in range(running):
                yield finished.get().result()
            if input_error is not None:
                raise input_error
        finally:
            stop.set()
            pool.shutdown()

    def submit(
        self, source: Source, *, filename: str | None = None, idempotency_key: str | None = None, **fields: Any
    ) -> Job:
        """Submit a document (billable) and return its job without waiting.

        Args:
            source: a path, an http(s) or s3 URL, bytes, or a binary file. A seekable file is sent from its start.
            filename: the name to show and to detect the file type from. Default: the source's name.
            idempotency_key: makes repeated calls return the same job. So does a `document_id`; without either,
                each call gets a new key.
            fields: as in ``POST /v1/documents``, such as `tier`, `options`, `routing`, `document_id` and `tags`.
        """
        fields |= {"filename": filename, "idempotency_key": idempotency_key}
        return self._run(_jobs.submit(self._connection, source, fields))

    def job(self, job_id: JobId) -> Job:
        """Get a job."""
        return self._run(_jobs.get(self._connection, job_id))

    def jobs(self, **filters: Any) -> Iterator[Job]:
        """Yield every job that matches the filters of ``GET /v1/documents``, newest first. `limit` is the page size."""
        following: Mapping[str, Any] | None = filters
        while following is not None:
            page, following = self._run(_jobs.list_page(self._connection, following))
            yield from page

    def wait(self, job_id: JobId, timeout: float | None = None) -> Job:
        """Wait until a job has ended, with or without a result, and return it.

        Raises:
            WaitTimeout: `timeout` seconds have passed.
            JobDeferred: the job is deferred. Without a `timeout`, this is raised after ten seconds of that;
                pass `math.inf` to wait however long it takes.
        """
        return self._run(_jobs.wait(self._connection, job_id, timeout))

    def cancel(self, job_id: JobId) -> Job:
        """Cancel a job. Raises `Conflict` if it has already ended."""
        return self._run(_jobs.cancel(self._connection, job_id))

    def cancel_unsent(self, job_id: JobId) -> Job:
        """Cancel a job only if that is free. Raises `Conflict` if the provider has it, or it has ended."""
        return self._run(_jobs.cancel_unsent(self._connection, job_id))

    def retry(self, job_id: JobId, *, tier: str | None = None, request_id: str | None = None, **fields: Any) -> Job:
        """Create a new job (billable) for a document whose job ended without a result, optionally on another tier.

        `request_id` is a UUID for the request's `Correlation-Id` header. It does not change the job's correlation id.
        If local mode was chosen for the document, the retry stays local unless `fields` has ``upload_local=True``.
        """
        return self._run(_jobs.retry(self._connection, job_id, {"tier": tier, **fields}, request_id))

    def delete_document(
        self, document_id: DocumentId, *, tenant: str | None = None, block_unseen: bool = False
    ) -> Deletion:
        """Delete a document by your id for it, and cancel its jobs. Repeating the call is safe.

        Raises:
            NotFound: no document has this id. With `block_unseen`, the id is refused for good instead, which stops a
                document whose message is still queued.
        """
        return self._run(_jobs.delete_document(self._connection, document_id, tenant, block_unseen=block_unseen))

    def result(self, job_id: JobId, *, include: Collection[Part] = ()) -> Result:
        """Get a job's result. `include` adds any of `items`, `metadata`, `forms` and the list of `artifacts`.

        Raises:
            JobFailed: the job ended without a result.
            Conflict: the job has not finished.
        """
        return self._run(_results.result(self._connection, job_id, include))

    def artifacts(self, job_id: JobId) -> list[Artifact]:
        """List a result's images and other files."""
        return self._run(_results.artifacts(self._connection, job_id))

    def download(self, job_id: JobId, name: str, destination: Destination) -> Path:
        """Stream an artifact to a file, or into an existing folder. The file appears only once it is complete."""
        return self._run(_results.download(self._connection, job_id, name, destination))

    def download_all(self, job_id: JobId, directory: Destination) -> dict[str, Path]:
        """Save all artifacts and return their paths by name. If one is missing, raises `NotFound` after the rest."""
        return self._run(_results.download_all(self._connection, job_id, directory))

    def quote(self, source: Source | Sequence[Source] | None = None, **fields: Any) -> Quote:
        """Get the maximum cost of a document, a list of documents, or a number of `pages`. Nothing is billed."""
        return self._run(_money.quote(self._connection, source, fields))

    def budgets(self) -> list[Budget]:
        """List the budgets that the token may see."""
        return self._run(_money.budgets(self._connection))

    def remove_budget(self, name: str) -> int:
        """Remove a budget, such as `tenant:acme/month`, with an admin token. Return how many jobs that releases."""
        return self._run(_money.remove_budget(self._connection, name))

    def usage(
        self,
        by: str | list[str] | None = None,
        *,
        since: date | str | None = None,
        until: date | str | None = None,
        tenant: str | None = None,
    ) -> Usage:
        """Get settled usage, grouped by day unless `by` names one or several other groupings."""
        return self._run(_money.usage(self._connection, {"by": by, "since": since, "until": until, "tenant": tenant}))

    def request(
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
        return self._run(
            self._connection.call(
                method, path, params=params, json=json, files=files, data=data, headers=headers, timeout=timeout
            )
        )

    @contextmanager
    def stream(self, method: str, path: str, params: Mapping[str, Any] | None = None) -> Iterator[httpx.Response]:
        """Call any route, and leave the response's body to be read in the block."""
        response = self._run(self._connection.stream(method, path, params))
        with closing(response), self._connection.reading():
            yield response

    def _run(self, operation: Operation[T], stop: threading.Event | None = None) -> T:
        stop = stop or threading.Event()
        with closing(operation):
            try:
                step = next(operation)
                while not stop.is_set():
                    try:
                        value = self._perform(step, stop)
                    except Exception as error:  # noqa: BLE001 - the operation decides
                        step = operation.throw(error)
                    else:
                        step = operation.send(value)
            except StopIteration as end:
                result: T = end.value
                return result
        raise _Abandoned

    def _perform(self, step: Step, stop: threading.Event) -> object:
        match step:
            case Send(request):
                return self._pools.current().send(request, stream=True)
            case Receive(response, write):
                with closing(response):
                    if write is None:
                        return response.read()
                    for chunk in response.iter_bytes():
                        write(chunk)
                return None
            case Sleep(seconds):
                return stop.wait(seconds)
            case Block(function):
                return function()
