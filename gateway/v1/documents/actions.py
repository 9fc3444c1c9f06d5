"""``POST /v1/documents/{job_id}/cancel`` and ``.../retry``."""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

import falcon.asgi

from domain.job.states import JobState
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.serializers import Id
from gateway.http.threads import run_in
from gateway.http.urls import url
from gateway.openapi.description import Operation, json_response
from gateway.v1.documents.resource import FIRST_CHECK_DELAY, LOCATION, JobResponse, SubmissionResponse, job_view
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, Scope
from models.jobs.cancel import cancel_job
from models.jobs.redo import create_retry
from models.storage.completeness import completeness_of
from models.tables import Job


class RetryResponse(SubmissionResponse):
    """A new job that replaces an earlier one."""

    redoes: Id


class JobCancel:
    """``POST /v1/documents/{job_id}/cancel``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT}
    operations: Mapping[str, Operation] = {
        "POST": Operation("cancelJob", {200: json_response(JobResponse)}, errors=(404, 409, 410))
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._clock, self._settings = dependencies.pool, dependencies.clock, dependencies.settings

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Cancel a job.

        If the provider has started parsing, its job is cancelled too and settled at the amount billed.

        Raises:
            NotFound: the token cannot see such a job.
            OrderConflict: 409, the job has already ended.
        """
        job = await run_in(self._pool, self.cancel, job_id, bearer_of(req))
        resp.media = job_view(job, self._settings, await run_in(self._pool, completeness_of, job))

    def cancel(self, job_id: UUID, bearer: Bearer) -> Job:
        """Cancel a job. Blocks on the database."""
        changeable_job(job_id, bearer)
        now, has_exchange = self._clock(), self._settings.amqp_url is not None
        return cancel_job(job_id, who=bearer.name, now=now, instance=instance_id(now), exchange=has_exchange)


class JobRetry:
    """``POST /v1/documents/{job_id}/retry``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT}
    operations: Mapping[str, Operation] = {
        "POST": Operation("retryJob", {202: json_response(RetryResponse, Location=LOCATION)}, errors=(404, 409, 410))
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._clock = dependencies.pool, dependencies.clock
        self._enqueue = dependencies.enqueue_job

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Retry a job (billable).

        Creates a new job for a document whose job ended without a result, or with failed or missing pages. It pays only
        for the pages that the document lacks. Repeating the request returns the same new job.

        Raises:
            NotFound: the token cannot see such a job.
            OrderConflict: 409, there is nothing to retry, or not yet.
        """
        job = await self.retry(job_id, bearer_of(req))
        resp.status = falcon.HTTP_202
        resp.location = url("/v1/documents", job.job_id)
        response: RetryResponse = {
            "job_id": str(job.job_id),
            "document_id": str(job.document.given_id),
            "state": JobState(job.state),
            "redoes": str(job_id),
        }
        resp.media = response

    async def retry(self, job_id: UUID, bearer: Bearer, *, only_once: bool = False) -> Job:
        """Create and enqueue the new job. For `only_once`, see `create_retry`."""
        job = await run_in(self._pool, self._create_retry, job_id, bearer, only_once)
        actor = "fetch_source" if job.document.raw_sha256 is None else "check_budget"
        await self._enqueue(actor, job)
        return job

    def _create_retry(self, job_id: UUID, bearer: Bearer, only_once: bool) -> Job:
        job, now = changeable_job(job_id, bearer), self._clock()
        return create_retry(
            job, who=bearer.name, token=bearer.name, now=now, due_at=now + FIRST_CHECK_DELAY, only_once=only_once
        )
