"""``GET /v1/documents/running``: a short list for callers that poll for many jobs."""

from typing import Final

import falcon.asgi
from pydantic import Field

from gateway.http.auth import bearer_of
from gateway.http.responses import JobId, ResponseModel
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import TokenScope
from models.jobs.listing import list_running

MAX_JOBS: Final = 1000


class RunningJob(ResponseModel):
    """A job that has neither ended nor been deferred."""

    job_id: JobId
    message: str | None = Field(description="Why the job is waiting, for people. The wording may change.")


class RunningJobsResponse(ResponseModel):
    """The newest running jobs."""

    items: list[RunningJob]
    has_more: bool = Field(description="Whether older running jobs were left out.")


class RunningJobs(Resource):
    """``GET /v1/documents/running``."""

    @requires(TokenScope.READ)
    @operation("listRunningJobs", {200: json_response(RunningJobsResponse)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the ids of running jobs.

        Returns the newest 1,000. To follow many jobs, poll this list, and get each job that leaves it.
        """
        found = await run_in(self._pool, list_running, bearer_of(req).reach, MAX_JOBS + 1)
        items = [RunningJob(job_id=job_id, message=message) for job_id, message in found[:MAX_JOBS]]
        resp.media = RunningJobsResponse(items=items, has_more=len(found) > MAX_JOBS)
