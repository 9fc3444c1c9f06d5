"""``/api/v2/parse``: create, list, get, cancel and delete."""

from typing import Annotated, Final
from uuid import UUID

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field

from domain.errors import RequestConflict, RequestRejected
from domain.job.states import FINAL
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import check_user
from gateway.http.bodies import parse_json, read_json_body
from gateway.http.parameters import ChoiceParameter, ListParameter, TimeParameter
from gateway.http.problems import Problem
from gateway.http.responses import (
    Id,
    ResponseModel,
)
from gateway.http.threads import run_in
from gateway.http.uploads import UploadReceiver
from gateway.llamacloud.create import JobCreator, ParseFileRequest, ParseUrlRequest
from gateway.llamacloud.expanded_jobs import (
    EXPANDED_JOB,
    PART_PARAMETERS,
    STATE_HEADER,
    ExpandedJobs,
    get_tenant_job,
    state_headers,
)
from gateway.llamacloud.parameters import INVALID, PAGE_SIZE, PAGE_TOKEN, parse_ids
from gateway.llamacloud.views import (
    STATES,
    ParseJobResponse,
    parse_id,
    tenant_project_id,
    with_warnings,
)
from gateway.openapi.description import FORM, JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.erasure import Eraser
from gateway.v1.documents.filters import decode_cursor, encode_cursor
from gateway.v1.documents.submission import FILE
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.jobs.cancel import cancel_job
from models.jobs.listing import JobFilter, list_jobs
from models.storage.completeness import completeness_by_job
from models.tables import Job

MAX_JSON: Final = 1024 * 1024
USAGE: Final = 'Send a JSON body, such as {"tier": "cost_effective", "version": "latest", "file_id": "..."}.'

STATUS: Final = ChoiceParameter(
    "status", "Return only jobs with this status.", choices=tuple(STATES), is_exact=True, rejection=INVALID
)
JOB_IDS: Final = ListParameter("job_ids", "Return only jobs with these ids.", rejection=INVALID)
SINCE: Final = TimeParameter(
    "created_at_on_or_after", "Return only jobs created at or after this time.", rejection=INVALID
)
UNTIL: Final = TimeParameter(
    "created_at_on_or_before", "Return only jobs created at or before this time.", rejection=INVALID
)


class UploadForm(BaseModel):
    """A file, and its parse configuration as a JSON string."""

    model_config = ConfigDict(extra="forbid")

    file: FILE
    configuration: Annotated[
        str,
        Field(
            json_schema_extra={"contentMediaType": "application/json"},
            examples=['{"tier": "cost_effective", "version": "latest"}'],
        ),
    ]


class ParseJobListResponse(ResponseModel):
    """A page of jobs. `next_page_token` is null on the last page."""

    items: list[ParseJobResponse]
    next_page_token: str | None
    total_size: None


class ParseJobs(Resource):
    """``POST``, ``GET /api/v2/parse``."""

    def __init__(self, dependencies: Dependencies, creator: JobCreator) -> None:
        super().__init__(dependencies)
        self._creator = creator

    @requires(TokenScope.SUBMIT)
    @operation(
        "createParseJob",
        {200: json_response(ParseJobResponse, **STATE_HEADER)},
        errors=(402, 404, 415, 422),
        body={JSON: ParseFileRequest | ParseUrlRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Create a parse job (billable).

        The job is queued and is subject to the same budgets and rate limits as any other job.

        Raises:
            Problem: 400, 415.
            NotFound: 404, no such file.
            RequestRejected: 422.
        """
        _send_job(resp, await self._creator.from_reference(req, await read_json_body(req, MAX_JSON, USAGE)))

    @requires(TokenScope.READ)
    @operation(
        "listParseJobs",
        {200: json_response(ParseJobListResponse)},
        errors=(422,),
        parameters=[parameter.openapi for parameter in (STATUS, JOB_IDS, SINCE, UNTIL, PAGE_SIZE, PAGE_TOKEN)],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the tenant's parse jobs, newest first.

        Raises:
            Problem: 422.
        """
        status = STATUS.parse(req)
        job_ids = JOB_IDS.parse(req)
        since = SINCE.parse(req)
        until = UNTIL.parse(req)
        if since is not None and until is not None and until < since:
            raise INVALID.problem(f"{SINCE.name} is after {UNTIL.name}. Swap them.")
        job_filter = JobFilter(
            reach=bearer_of(req).tenant_reach,
            states=None if status is None else STATES[status],
            job_ids=parse_ids(job_ids) if job_ids else None,
            since=since,
            until=until,
        )
        size = PAGE_SIZE.parse(req)
        token = PAGE_TOKEN.parse(req)
        cursor = None if token is None else decode_cursor(token)
        if token is not None and cursor is None:
            raise INVALID.problem("Invalid page_token. Pass next_page_token from the previous page unchanged.")
        jobs = await run_in(self._pool, lambda: list_jobs(job_filter, size + 1, cursor))
        completeness = await run_in(self._pool, completeness_by_job, jobs)
        next_token = encode_cursor(jobs[size - 1]) if len(jobs) > size else None
        resp.media = ParseJobListResponse(
            items=[with_warnings(ParseJobResponse.from_job(job), completeness[job.job_id]) for job in jobs[:size]],
            next_page_token=next_token,
            total_size=None,
        )


class ParseUpload(Resource):
    """``POST /api/v2/parse/upload``."""

    def __init__(self, dependencies: Dependencies, creator: JobCreator) -> None:
        super().__init__(dependencies)
        fields = frozenset({"configuration"})
        max_bytes = dependencies.settings.max_file_bytes
        self._uploads = UploadReceiver(dependencies.store, dependencies.pool, max_bytes, fields)
        self._creator = creator

    @requires(TokenScope.SUBMIT)
    @operation(
        "createParseJobOfUpload",
        {200: json_response(ParseJobResponse, **STATE_HEADER)},
        errors=(402, 415, 422),
        body={FORM: UploadForm},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Upload a file and create a parse job (billable).

        Raises:
            Problem: 400.
            RequestRejected: 413, 422.
        """
        async with self._uploads.receive(req) as upload:
            configuration = upload.fields.get("configuration")
            if configuration is None or len(configuration) != 1:
                raise RequestRejected(
                    "The 'configuration' field is required. Send the parse options in it as a JSON string."
                )
            try:
                request = await self._dependencies.read(
                    req, len(configuration[0]), lambda: parse_json(configuration[0])
                )
            except ValueError as error:
                raise RequestRejected(f"Invalid configuration: {error}") from None
            _send_job(resp, await self._creator.from_upload(req, upload, request))


class DeletedJobResponse(ResponseModel):
    """A deleted job."""

    id: Id
    project_id: Id


class ParseJob(Resource):
    """``GET``, ``DELETE /api/v2/parse/{job_id}``."""

    def __init__(self, dependencies: Dependencies, jobs: ExpandedJobs) -> None:
        super().__init__(dependencies)
        self._eraser = Eraser(dependencies)
        self._jobs = jobs

    @requires(TokenScope.READ)
    @operation("getParseJob", {200: EXPANDED_JOB}, errors=(400, 404, 422), parameters=PART_PARAMETERS)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str) -> None:
        """Get a parse job and the result parts named in `expand`.

        Raises:
            NotFound: 404.
            Problem: 400, an expansion is unknown or unavailable.
        """
        job, parts = await self._jobs.find(req, job_id)
        await self._jobs.send(req, resp, job, parts)

    @requires(TokenScope.SUBMIT)
    @operation("deleteParseJob", {200: json_response(DeletedJobResponse)}, errors=(400, 404))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str) -> None:
        """Delete a parse job and its result, in Parsegate and at the provider.

        Raises:
            NotFound: 404.
            Problem: 400, it has not ended.
        """
        job = await run_in(self._pool, get_tenant_job, parse_id(job_id), bearer_of(req).tenant_reach)
        if job.state not in FINAL:
            raise Problem(400, "job_has_not_ended", "Job is not in a terminal state and can't be deleted")
        await self._eraser.delete(req, job.job_id)
        resp.media = DeletedJobResponse(id=job.job_id, project_id=tenant_project_id(job.tenant))


class ParseCancel(Resource):
    """``POST /api/v2/parse/{job_id}/cancel``."""

    @requires(TokenScope.SUBMIT)
    @operation("cancelParseJob", {200: json_response(ParseJobResponse, **STATE_HEADER)}, errors=(400, 404))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str) -> None:
        """Cancel a parse job.

        Raises:
            NotFound: 404.
            Problem: 400, it has ended.
        """
        bearer = bearer_of(req)
        _send_job(resp, await run_in(self._pool, self._cancel, parse_id(job_id), bearer))

    def _cancel(self, job_id: UUID | None, bearer: Bearer) -> Job:
        job = get_tenant_job(job_id, bearer.tenant_reach)
        now = self._clock()
        check_user(job.document.user_id, bearer)
        if job.state in FINAL:
            raise Problem(400, "job_has_ended", "Job is already in a terminal state and can't be cancelled")
        try:
            return cancel_job(
                job.job_id, initiator=bearer.name, now=now, instance=instance_id(now), exchange=self._has_exchange
            )
        except RequestConflict as error:
            raise Problem(400, "job_has_ended", str(error)) from None


def _send_job(resp: falcon.asgi.Response, job: Job) -> None:
    resp.media = ParseJobResponse.from_job(job)
    resp.set_headers(state_headers(job))
