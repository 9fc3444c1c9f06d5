"""``PUT`` and ``DELETE /v1/documents/{job_id}/claims/{claim}``: the output folders that wait for a job."""

import re
from typing import Annotated, Final
from uuid import UUID

import falcon.asgi
from pydantic import Field

from domain.errors import RequestRejected
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.threads import run_in
from gateway.openapi.description import NO_CONTENT, Parameter
from gateway.resource import Resource, operation, requires
from models.admin.tokens import Bearer, TokenScope
from models.jobs.claims import set_claim

_CLAIM: Final = re.compile(r"[0-9A-Za-z-]{1,64}")
CLAIM: Final = Parameter("claim", Annotated[str, Field(pattern=f"^{_CLAIM.pattern}$")], "The folder's id.", "path")


class JobClaim(Resource):
    """``/v1/documents/{job_id}/claims/{claim}``."""

    @requires(TokenScope.SUBMIT)
    @operation("claimJob", {204: NO_CONTENT}, errors=(404, 409, 410, 422), parameters=[CLAIM])
    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID, claim: str) -> None:
        """Record that an output folder of `parse` waits for a job.

        The job lists it in `claims`. A command that stops leaves a job that has another claim. A claim does not keep
        a request from cancelling the job.

        Raises:
            NotFound: the token cannot see such a job.
            RequestConflict: 409, the job has too many claims.
            RequestRejected: 422, the claim is not 1 to 64 letters, digits or hyphens.
        """
        await run_in(self._pool, lambda: _set(job_id, claim, bearer_of(req), is_held=True))
        resp.status = falcon.HTTP_204

    @requires(TokenScope.SUBMIT)
    @operation("withdrawClaim", {204: NO_CONTENT}, errors=(404, 410, 422), parameters=[CLAIM])
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID, claim: str) -> None:
        """Withdraw a claim on a job, without cancelling the job.

        Raises:
            NotFound: the token cannot see such a job.
        """
        await run_in(self._pool, lambda: _set(job_id, claim, bearer_of(req), is_held=False))
        resp.status = falcon.HTTP_204


def _set(job_id: UUID, claim: str, bearer: Bearer, *, is_held: bool) -> None:
    job = changeable_job(job_id, bearer)
    if not _CLAIM.fullmatch(claim):
        raise RequestRejected("A claim must be 1 to 64 letters, digits or hyphens.")
    set_claim(job, claim, is_held=is_held)
