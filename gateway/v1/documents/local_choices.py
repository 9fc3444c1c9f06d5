"""``POST /v1/local-choices``: a choice of local mode for files that the caller names by their hash."""

from __future__ import annotations

from uuid import uuid4

import falcon.asgi
from pydantic import BaseModel, Field

from domain.ids import CallerId
from domain.job.submission import ShortText
from gateway.dependencies import Dependencies
from gateway.http.bodies import read_json, validate_object
from gateway.http.responses import ResponseModel
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.local_only import MAX_JSON_BYTES, MAX_VALUES, USAGE, Sha256
from gateway.v1.documents.submission import SubmissionValidator
from models.admin.tokens import TokenScope
from models.jobs.local_choices import record_choices


class LocalChoicesRequest(BaseModel, extra="forbid"):
    """The files to keep local. `user_id` and `tenant` have the same rules as in a submission."""

    sha256: list[Sha256] = Field(max_length=MAX_VALUES, fail_fast=True)
    user_id: CallerId | None = None
    tenant: ShortText | None = Field(None, description="Defaults to the token's tenant.")


class LocalChoicesResponse(ResponseModel):
    """The number of distinct files whose choice was recorded."""

    recorded: int


class LocalChoices(Resource):
    """``POST /v1/local-choices``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)

    @requires(TokenScope.SUBMIT)
    @operation(
        "recordLocalChoices",
        {200: json_response(LocalChoicesResponse)},
        errors=(415, 422),
        body={JSON: LocalChoicesRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Record a choice of local mode for files, without submitting them.

        The commands and a redo then keep these bytes local, as after a submission in local mode. No job is changed.
        """
        request = validate_object(LocalChoicesRequest, await read_json(req, MAX_JSON_BYTES, USAGE))
        fields = {"document_id": uuid4(), "user_id": request.user_id, "tenant": request.tenant}
        owner = self._validator.validate(req, fields)
        hashes = set(request.sha256)
        await run_in(self._pool, lambda: record_choices(hashes, owner.tenant, owner.user_uuid, self._clock()))
        resp.media = LocalChoicesResponse(recorded=len(hashes))
