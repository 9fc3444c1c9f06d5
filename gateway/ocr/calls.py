"""What ``POST /v1/ocr`` and ``PUT /process`` share: their limits, and the way from a job to the response."""

from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, nullcontext
from functools import partial
from typing import Final

import falcon.asgi

from domain.errors import RequestRejected, ResultLost
from domain.job.submission import describe_size_limit
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import declared_length, refuse_compressed
from gateway.http.bulkhead import Bulkhead
from gateway.http.connection import whole_body
from gateway.http.middleware import recheck_token
from gateway.http.problems import Problem
from gateway.http.result_bodies import build_body, is_large
from gateway.http.threads import run_in
from gateway.http.uploads import UploadReceiver
from gateway.job_watcher import JobWatcher
from gateway.ocr.failures import check_completed
from gateway.ocr.file_types import FileTypes
from gateway.ocr.jobs import OcrJobs, Submitted
from gateway.ocr.result import OcrSource, Renderer, render_result
from gateway.ocr.waiting import MAX_WAIT_S, RETRY_HEADERS, JobWaiter
from gateway.resource import Service
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.results import completeness
from gateway.v1.results.provenance import SIMULATED_HEADER, provenance_headers

MAX_CALLS: Final = 400
MAX_CALLS_PER_TOKEN: Final = 300
"""Below the connection limit, so that webhooks still get through."""
MAX_RENDERING: Final = 2
"""Responses that are built at once in this process. Each takes a thread of the pool, which webhooks need too."""
ERRORS: Final = (402, 404, 409, 410, 422, 424, 502, 504)
HEADERS: Final[Mapping[str, str]] = {
    "Parsegate-Job-Id": "The job that parsed the document.",
    "Parsegate-Provenance": "Where the result came from.",
}
OPTIONAL_HEADERS: Final[Mapping[str, str]] = {**completeness.HEADERS, **SIMULATED_HEADER}


class Calls(Service):
    def __init__(self, dependencies: Dependencies, counting: PageCounter, watcher: JobWatcher) -> None:
        super().__init__(dependencies)
        self.uploads = UploadReceiver(self._store, self._pool, self._settings.max_file_bytes)
        self.file_types = FileTypes(dependencies, counting)
        self.jobs = OcrJobs(dependencies)
        self._waiter = JobWaiter(dependencies, watcher)
        busy = Problem(503, "too_many_calls", "Too many OCR requests are in progress. Try again later.")
        self._calls = Bulkhead.per_caller(MAX_CALLS, MAX_CALLS_PER_TOKEN, busy=busy)
        self._rendering = Bulkhead(MAX_RENDERING, MAX_RENDERING, busy=busy)

    def permit(self, req: falcon.asgi.Request) -> AbstractAsyncContextManager[None]:
        """Hold this for the whole call, so that a request that cannot wait creates no job. Raises a 503 `Problem`."""
        bearer = bearer_of(req)
        return self._calls.permit(bearer.tenant, bearer.token_id)

    async def body(self, req: falcon.asgi.Request, max_bytes: int) -> AsyncIterator[bytes]:
        """Stream a body that has a file in it. Raises `RequestRejected` as soon as it is known to be too large."""
        refuse_compressed(req)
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
        source = await run_in(self._pool, OcrSource.of, job, submitted.expects_local)
        pieces = partial(render_result, source, render)
        in_child = await run_in(self._pool, is_large, job)
        try:
            async with nullcontext() if in_child else self._rendering.permit(job.tenant, wait_s=MAX_WAIT_S):
                body = await build_body(self._dependencies, req, job, pieces, in_child=in_child)
        except ResultLost as error:
            await self._dependencies.enqueue("refetch_result", job_id=error.job_id)
            raise Problem(503, error.reason, str(error), headers=RETRY_HEADERS) from None
        resp.set_headers(completeness.completeness_headers(source.completeness) | provenance_headers(job))
        resp.content_type = falcon.MEDIA_JSON
        await body.send(resp)
