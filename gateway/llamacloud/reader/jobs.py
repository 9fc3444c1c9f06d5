"""``upload`` and ``job/{job_id}``: submitting a document through the v1 interface, and polling its job."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal, Self
from urllib.parse import parse_qs
from uuid import UUID

import falcon.asgi
from pydantic import BaseModel, ConfigDict, create_model

from domain.errors import RequestRejected
from domain.job.states import JobState
from domain.reach import Reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import check_text, media_type, read_body
from gateway.http.problems import Problem
from gateway.http.responses import (
    FailedPages,
    Id,
    ResponseModel,
    Truncated,
    Warnings,
)
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadReceiver
from gateway.llamacloud.create import JobCreator
from gateway.llamacloud.expanded_jobs import get_tenant_job
from gateway.llamacloud.parse import MAX_JSON
from gateway.llamacloud.reader.options import OPTIONS
from gateway.llamacloud.reader.translation import translate
from gateway.llamacloud.views import ParseJobResponse, parse_id
from gateway.openapi.description import FORM, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.submission import FILE, text_size
from models.admin.tokens import TokenScope
from models.jobs.reader_jobs import mark_finished
from models.jobs.redo import job_with_result
from models.storage.reader_results import reader_completeness
from models.tables import Job

URL_ENCODED: Final = "application/x-www-form-urlencoded"
"""How the reader sends a form that has `input_url` and no file."""

ReaderStatus = Literal["PENDING", "SUCCESS", "ERROR", "CANCELED"]
STATUSES: Final[Mapping[str, ReaderStatus]] = {
    "PENDING": "PENDING",
    "RUNNING": "PENDING",
    "COMPLETED": "SUCCESS",
    "FAILED": "ERROR",
    "CANCELLED": "CANCELED",
}
ERROR_CODES: Final[Mapping[str, str]] = {"no_such_pages": "NO_DATA_FOUND_IN_FILE"}
"""With `partition_pages`, the reader requests page ranges until it gets this code."""

_FIELDS: Final[dict[str, Any]] = dict.fromkeys(OPTIONS, (str, None))
ReaderForm: Final[type[BaseModel]] = create_model(
    "ReaderForm",
    __doc__="A `file` or an `input_url`, and the reader's options. An empty option counts as omitted.",
    __config__=ConfigDict(extra="forbid"),
    file=(FILE, None),
    **_FIELDS,
)


class ReaderJob(ResponseModel):
    """A job, with warnings if its result is incomplete."""

    id: Id
    status: ReaderStatus
    error_code: str | None
    error_message: str | None
    truncated: Truncated
    failed_pages: FailedPages
    warnings: Warnings

    @classmethod
    def from_job(cls, job: Job) -> Self:
        view = ParseJobResponse.from_job(job)
        error = view.error_message
        code = view.error_code or "UNKNOWN"
        return cls(
            id=view.id,
            status=STATUSES[view.status],
            error_code=None if error is None else ERROR_CODES.get(code, code),
            error_message=error,
            **reader_completeness(job_with_result(job) if job.state == JobState.COMPLETED else job),
        )


class ReaderUpload(Resource):
    """``POST upload``."""

    def __init__(self, dependencies: Dependencies, creator: JobCreator, uploads: UploadReceiver) -> None:
        super().__init__(dependencies)
        self._creator = creator
        self._uploads = uploads

    @requires(TokenScope.SUBMIT)
    @operation("readerUpload", {200: json_response(ReaderJob)}, errors=(402, 415, 422), body={FORM: ReaderForm})
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Create a parse job with the LlamaIndex reader's options (billable).

        Send a file or an `input_url`. A form without a file may be URL-encoded.

        Raises:
            Problem: 400, 402, 415.
            RequestRejected: 413, 422.
        """
        if media_type(req) == URL_ENCODED:
            body = await read_body(req, MAX_JSON)
            job = await self._submit(
                req, await self._dependencies.read(req, len(body), lambda: _parse_url_encoded(body)), None
            )
        else:
            async with self._uploads.receive_form(req) as (fields, upload):
                job = await self._submit(req, fields, upload)
        resp.media = await run_in(self._pool, ReaderJob.from_job, job)

    async def _submit(
        self, req: falcon.asgi.Request, fields: Mapping[str, Sequence[str]], upload: Upload | None
    ) -> Job:
        translation = await self._dependencies.read(req, text_size(fields), lambda: translate(fields))
        has_url = "source_url" in translation.request
        if upload is None and not has_url:
            raise RequestRejected(
                "The form has no document. Send a part named 'file', or input_url.", reason="file_missing"
            )
        if upload is not None and has_url:
            raise RequestRejected("The form has both a file and input_url. Send one of them.")
        return await self._creator.from_reader(req, upload, translation.request, translation.format)


class ReaderJobItem(Resource):
    """``GET job/{job_id}``."""

    @requires(TokenScope.READ)
    @operation("readerJob", {200: json_response(ReaderJob)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str) -> None:
        """Get a job's status.

        Raises:
            NotFound: 404.
        """
        resp.media = await run_in(self._pool, _poll, parse_id(job_id), bearer_of(req).tenant_reach)


def _poll(job_id: UUID | None, reach: Reach) -> ReaderJob:
    job = get_tenant_job(job_id, reach)
    if job.state == JobState.COMPLETED:
        mark_finished(job)
    return ReaderJob.from_job(job)


def _parse_url_encoded(body: bytes) -> dict[str, list[str]]:
    try:
        fields = parse_qs(body.decode(), keep_blank_values=True, errors="strict", max_num_fields=2 * len(OPTIONS))
        for texts in fields.values():
            for text in texts:
                check_text(text)
    except ValueError as error:
        raise Problem(400, "malformed_form", f"Invalid form: {error}") from None
    return fields
