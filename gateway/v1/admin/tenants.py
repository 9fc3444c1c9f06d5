"""``/v1/tenants/{name}``: what a tenant has, and its deletion."""

import asyncio
from dataclasses import asdict
from itertools import islice
from typing import Final

import falcon.asgi
from pydantic import Field

from domain.errors import NotFound
from gateway.http.auth import bearer_of
from gateway.http.parameters import SecondsParameter
from gateway.http.responses import ResponseModel, Time
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.runtime_settings import instance_id
from models.admin.tokens import TokenScope
from models.tenants.closure import is_being_deleted
from models.tenants.contents import count_contents
from models.tenants.deletions import Step, check_exists, find_deletion, open_deletion
from models.tenants.documents import cancel_jobs
from models.trial.open_data import is_trial

DEFAULT_WAIT_S: Final = 5.0
MAX_WAIT_S: Final = 60.0
POLL_S: Final = 0.2
BATCHES_CANCELLED_AT_ONCE: Final = 3
"""The request stops this much work itself, and leaves the rest to the scheduler."""
WAIT: Final = SecondsParameter(
    "wait", "How long to wait for the deletion to finish, in seconds. Default: 5. At most 60."
)


class TenantDeletionResponse(ResponseModel):
    """A tenant's latest deletion."""

    asked_at: Time = Field(description="When it was requested.")
    asked_by: str = Field(description="The name of the token that requested it.")
    step: Step = Field(description="What is being deleted now.")
    waits_for: str | None = Field(description="What holds the deletion up, or null if nothing does.")
    finished_at: Time | None = Field(description="When it finished, or null until then.")


class TenantResponse(ResponseModel):
    """What a tenant has, and its deletion if one was requested."""

    tenant: str = Field(description="The tenant's name.")
    tokens: int = Field(description="The number of its tokens that are not revoked, without admin tokens.")
    admin_tokens: list[str] = Field(description="The names of its admin tokens, which a deletion does not revoke.")
    unfinished_jobs: int = Field(description="The number of its jobs that have not ended.")
    documents: int = Field(description="The number of its documents that are not deleted.")
    uploaded_files: int = Field(description="The number of its files from the SDK and the OCR API.")
    deliveries: int = Field(description="The number of its callback deliveries.")
    budgets: int = Field(description="The number of limits that are set for it, its users and its tokens.")
    pending_erasures: int = Field(description="The number of its deleted documents that the provider may still have.")
    given_up_at_provider: int = Field(
        description="The number of its deleted documents whose copy at the provider could not be deleted."
    )
    simulated: bool = Field(description="Whether this is a trial's data.")
    deletion: TenantDeletionResponse | None = Field(description="Its latest deletion, or null if there was none.")


class TenantResource(Resource):
    """``GET``, ``DELETE /v1/tenants/{name}``."""

    @requires(TokenScope.ADMIN)
    @operation("getTenant", {200: json_response(TenantResponse)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, name: str) -> None:
        """Get what a tenant has, and the progress of its deletion.

        Raises:
            NotFound: the name was never used.
        """
        resp.media = await run_in(self._pool, _describe, _checked(name))

    @requires(TokenScope.ADMIN)
    @operation(
        "deleteTenant",
        {200: json_response(TenantResponse), 202: json_response(TenantResponse)},
        errors=(400, 404, 422),
        parameters=[WAIT.openapi],
    )
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, name: str) -> None:
        """Delete a tenant.

        Revokes its tokens except those of admins, and cancels its jobs. Then deletes its documents, uploaded files,
        deliveries and budgets, at the provider too, and blanks its ids and tags. Its amounts stay. The status is 200 if
        that has finished, and 202 if it goes on. Repeating the request is safe.

        Raises:
            NotFound: the name was never used.
            RequestRejected: 422, the tenant is `default`.
        """
        wait_s = WAIT.parse(req)
        deadline = self._dependencies.monotonic() + min(DEFAULT_WAIT_S if wait_s is None else wait_s, MAX_WAIT_S)
        await run_in(self._pool, self._open, _checked(name), bearer_of(req).name)
        while self._may_wait(deadline) and await run_in(self._pool, is_being_deleted, name):
            await asyncio.sleep(POLL_S)
        response = await run_in(self._pool, _describe, name)
        is_finished = response.deletion is not None and response.deletion.finished_at is not None
        resp.status = falcon.HTTP_200 if is_finished else falcon.HTTP_202
        resp.media = response

    def _open(self, tenant: str, initiator: str) -> None:
        now = self._clock()
        open_deletion(tenant, initiator=initiator, now=now)
        batches = cancel_jobs(tenant, initiator=initiator, now=now, instance=instance_id(now))
        for _ in islice(batches, BATCHES_CANCELLED_AT_ONCE):
            pass

    def _may_wait(self, deadline: float) -> bool:
        return self._dependencies.monotonic() < deadline and not self._dependencies.stopping.is_set()


def _checked(name: str) -> str:
    # No database stores a NUL, and the operator's own deliveries have the empty name.
    if not name or "\0" in name:
        raise NotFound("No tenant has this name.")
    return name


def _describe(tenant: str) -> TenantResponse:
    check_exists(tenant)
    # Read first, so that a finished deletion never comes with earlier counts.
    deletion = find_deletion(tenant)
    return TenantResponse(
        tenant=tenant,
        simulated=is_trial(),
        deletion=None if deletion is None else TenantDeletionResponse.model_validate(deletion),
        **asdict(count_contents(tenant)),
    )
