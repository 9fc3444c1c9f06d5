"""What ``POST /v1/ocr`` and ``PUT /process`` share: their limits, and the way from a job to the response."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager, ExitStack
from tempfile import SpooledTemporaryFile
from typing import IO, Final

import falcon.asgi

from domain.errors import RequestRejected, ResultLost, StoreUnavailable
from domain.job.submission import describe_size_limit
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import declared_length
from gateway.http.bulkhead import Bulkhead
from gateway.http.connection import whole_body
from gateway.http.middleware import recheck_token
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import UploadReceiver
from gateway.ocr.failures import check_completed
from gateway.ocr.file_types import FileTypes
from gateway.ocr.jobs import OcrJobs, Submitted
from gateway.ocr.result import OcrResult, open_result
from gateway.ocr.waiting import MAX_WAIT_S, RETRY_HEADERS, JobWaiter
from gateway.resource import Service
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.results import completeness
from gateway.v1.results.provenance import SIMULATED_HEADER, provenance_headers
from models.storage.store import CHUNK_BYTES

MAX_CALLS: Final = 400
MAX_CALLS_PER_TOKEN: Final = 300
"""Below the connection limit, so that webhooks still get through."""
MAX_RENDERING: Final = 2
"""Responses that are built at once. Each takes a thread of the pool, which webhooks need too."""
ERRORS: Final = (402, 404, 409, 410, 422, 424, 502, 504)
HEADERS: Final[Mapping[str, str]] = {
    "Parsegate-Job-Id": "The job that parsed the document.",
    "Parsegate-Provenance": "Where the result came from.",
}
OPTIONAL_HEADERS: Final[Mapping[str, str]] = {**completeness.HEADERS, **SIMULATED_HEADER}

Renderer = Callable[[OcrResult], Iterable[bytes]]


class Calls(Service):
    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self.uploads = UploadReceiver(self._store, self._pool, self._settings.max_file_bytes)
        self.file_types = FileTypes(dependencies, counting)
        self.jobs = OcrJobs(dependencies)
        self._waiter = JobWaiter(dependencies)
        busy = Problem(503, "too_many_calls", "Too many OCR requests are in progress. Try again later.")
        self._calls = Bulkhead.per_caller(MAX_CALLS, MAX_CALLS_PER_TOKEN, busy=busy)
        self._rendering = Bulkhead(MAX_RENDERING, MAX_RENDERING, busy=busy)

    def permit(self, req: falcon.asgi.Request) -> AbstractAsyncContextManager[None]:
        """Hold this for the whole call, so that a request that cannot wait creates no job. Raises a 503 `Problem`."""
        bearer = bearer_of(req)
        return self._calls.permit(bearer.tenant, bearer.token_id)

    async def body(self, req: falcon.asgi.Request, max_bytes: int) -> AsyncIterator[bytes]:
        """Stream a body that has a file in it. Raises `RequestRejected` as soon as it is known to be too large."""
        too_large = f"The file exceeds {describe_size_limit(self._settings.max_file_bytes)}."
        if (declared_length(req) or 0) > max_bytes:
            raise RequestRejected(too_large, reason="file_too_large")
        size = 0
        async for piece in whole_body(req):
            size += len(piece)
            if size > max_bytes:
                raise RequestRejected(too_large, reason="file_too_large")
            yield piece

    async def respond(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, submitted: Submitted, render: Renderer
    ) -> None:
        """Wait for the job, and send its result or raise its error."""
        resp.set_header("Parsegate-Job-Id", str(submitted.job.job_id))
        job = await self._waiter.wait(req, submitted.job)
        await recheck_token(req)
        await run_in(self._pool, check_completed, job, self._clock(), self._settings.budget_timezone)
        try:
            async with self._rendering.permit(job.tenant, wait_s=MAX_WAIT_S):
                body, headers = await run_in(self._pool, self._render, Submitted(job, submitted.expects_local), render)
        except ResultLost as error:
            await self._dependencies.enqueue("refetch_result", job_id=error.job_id)
            raise Problem(503, error.reason, str(error), headers=RETRY_HEADERS) from None
        resp.set_headers(headers)
        resp.content_type = falcon.MEDIA_JSON
        resp.content_length = body.tell()
        resp.stream = self._chunks(body)

    def _render(self, submitted: Submitted, render: Renderer) -> tuple[IO[bytes], dict[str, str]]:
        """Write the whole response before its status is sent, so that a failure halfway is never a 200."""
        with ExitStack() as on_error, open_result(self._store, submitted.job, submitted.expects_local) as result:
            body = on_error.enter_context(SpooledTemporaryFile(CHUNK_BYTES))
            try:
                for piece in render(result):
                    body.write(piece)
            except OSError as error:
                raise StoreUnavailable(f"cannot write a temporary file: {error.strerror or error}") from error
            on_error.pop_all()
        headers = completeness.completeness_headers(result.completeness)
        return body, headers | provenance_headers(submitted.job)

    async def _chunks(self, body: IO[bytes]) -> AsyncIterator[bytes]:
        with body:
            body.seek(0)
            while chunk := await run_in(self._pool, body.read, CHUNK_BYTES):
                yield chunk
