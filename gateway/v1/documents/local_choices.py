"""``POST /v1/local-choices`` and its ``end``: a choice of local mode for files that the caller names by their hash."""

from typing import Annotated
from uuid import uuid4

import falcon.asgi
from pydantic import AfterValidator, BaseModel, Field

from domain.clock import format_utc, parse_utc
from domain.ids import CallerId
from domain.job.submission import ShortText, Submission
from domain.reach import Reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json, validate_object
from gateway.http.responses import JobId, ResponseModel
from gateway.http.text_formats import TimeText
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.local_only import MAX_JSON_BYTES, MAX_VALUES, USAGE, Sha256
from gateway.v1.documents.submission import SubmissionValidator
from models.admin.tokens import Bearer, TokenScope
from models.jobs.choice_histories import end_choices, record_choices
from models.jobs.local_only import find_unsent_uploads


def _in_utc(text: str) -> str:
    try:
        return format_utc(parse_utc(text))
    except OverflowError:
        raise ValueError("the time is out of range") from None


class LocalChoicesRequest(BaseModel, extra="forbid"):
    """The files to keep local. `user_id` and `tenant` have the same rules as in a submission."""

    sha256: list[Sha256] = Field(max_length=MAX_VALUES, fail_fast=True)
    user_id: CallerId | None = None
    tenant: ShortText | None = Field(None, description="Defaults to the token's tenant.")


class EndLocalChoicesRequest(LocalChoicesRequest):
    """The files that may be uploaded again."""

    chosen_before: Annotated[TimeText, AfterValidator(_in_utc)] | None = Field(
        None, description="A later choice lasts. Defaults to now."
    )


class LocalChoicesResponse(ResponseModel):
    """The number of distinct files whose choice was recorded, and the jobs that do not obey it."""

    recorded: int
    unsent_job_ids: list[JobId] = Field(description="The waiting jobs that may upload these files, oldest first.")


class EndLocalChoicesResponse(ResponseModel):
    """The number of distinct files for which the end was recorded."""

    recorded: int


class _ChoicesResource(Resource):
    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)

    def _find_owner(self, req: falcon.asgi.Request, request: LocalChoicesRequest) -> Submission:
        fields = {"document_id": uuid4(), "user_id": request.user_id, "tenant": request.tenant}
        return self._validator.validate(req, fields)


class LocalChoices(_ChoicesResource):
    """``POST /v1/local-choices``."""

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
        owner = self._find_owner(req, request)
        resp.media = await run_in(self._pool, self._record, set(request.sha256), owner, bearer_of(req))

    def _record(self, hashes: set[str], owner: Submission, bearer: Bearer) -> LocalChoicesResponse:
        record_choices(hashes, owner.tenant, owner.user_uuid, self._clock())
        jobs = find_unsent_uploads(sorted(hashes), bearer.reach.narrowed_to(owner.tenant))
        return LocalChoicesResponse(recorded=len(hashes), unsent_job_ids=[job.job_id for job in jobs])


class EndLocalChoices(_ChoicesResource):
    """``POST /v1/local-choices/end``."""

    @requires(TokenScope.SUBMIT)
    @operation(
        "endLocalChoices",
        {200: json_response(EndLocalChoicesResponse)},
        errors=(415, 422),
        body={JSON: EndLocalChoicesRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """End the choice of local mode for files, without buying them.

        It covers the choices of all users of the tenant, unless the token is private. No job is changed, and the tag
        `local-only` stays.
        """
        request = validate_object(EndLocalChoicesRequest, await read_json(req, MAX_JSON_BYTES, USAGE))
        owner = self._find_owner(req, request)
        ender = Reach(owner.tenant, owner.user_uuid, bearer_of(req).is_private)
        now = self._clock()
        ended_at = now if request.chosen_before is None else min(now, parse_utc(request.chosen_before))
        hashes = set(request.sha256)
        await run_in(self._pool, end_choices, hashes, ender, ended_at)
        resp.media = EndLocalChoicesResponse(recorded=len(hashes))
