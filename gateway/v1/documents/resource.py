"""``/v1/documents``: submit documents, and list, get and delete jobs."""

import asyncio
from collections.abc import Mapping
from contextlib import nullcontext
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.config.storage_quotas import StorageQuotas
from domain.job.callers import Caller, caller_of
from domain.job.fallback import was_meant_to_be_local
from domain.job.local_kinds import has_local_kind
from domain.job.states import FINAL
from domain.job.submission import Submission
from domain.ratelimit.policy import configured_limits
from domain.wire.messages import ActorName
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.bodies import media_type, read_body
from gateway.http.idempotency import IDEMPOTENCY_KEY, InFlightKeys, derived_id, idempotent_transaction
from gateway.http.middleware import correlation_id
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadReceiver
from gateway.http.urls import url
from gateway.openapi.description import FORM, JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.erasure import Eraser, ErasureResponse
from gateway.v1.documents.filters import (
    LIMIT,
    LIST_PARAMETERS,
    MAX_CONCURRENT_SEARCHES,
    encode_cursor,
    parse_cursor,
    parse_filters,
)
from gateway.v1.documents.job_responses import (
    HistoryEntryResponse,
    JobDetailResponse,
    JobListResponse,
    SubmissionResponse,
    job_response,
    job_responses,
)
from gateway.v1.documents.submission import (
    FormSubmission,
    JsonSubmission,
    SubmissionValidator,
    form_values,
    json_submission_fields,
    split_tags,
    text_size,
)
from gateway.v1.unknown_tenant import add_tenant_note
from models.admin.tokens import Bearer, TokenScope
from models.db.database import transaction
from models.jobs.corrections import Corrects
from models.jobs.idempotency import response_for_key
from models.jobs.listing import find_by_id_prefix, list_jobs
from models.jobs.queue_position import estimate_start
from models.jobs.records import Accepted, accept_submission, history, upload_path, with_known_id
from models.jobs.redo import create_retry
from models.jobs.repeats import record_repeat
from models.jobs.snapshot import Snapshot
from models.storage.store import Store
from models.tables import Job

FIRST_CHECK_DELAY: Final = timedelta(seconds=60)
"""When the scheduler picks up a new job whose message was lost."""
MAX_JSON: Final = 1024 * 1024

LOCATION: Final = "The URL of the job."


class Documents(Resource):
    """``POST /v1/documents``, ``GET /v1/documents``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)
        self._uploads = UploadReceiver(self._store, self._pool, dependencies.settings.max_file_bytes)
        self._in_flight = InFlightKeys(dependencies)
        self._searches = asyncio.Semaphore(MAX_CONCURRENT_SEARCHES)

    @requires(TokenScope.READ)
    @operation(
        "listJobs",
        {200: json_response(JobListResponse)},
        errors=(400,),
        parameters=[parameter.openapi for parameter in LIST_PARAMETERS],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List jobs.

        Returns one page of jobs, newest first. Pass `next_cursor` as `cursor` to get the next page.

        Raises:
            Problem: 400, 403.
        """
        filters = parse_filters(req, self._clock(), self._settings.budget_timezone)
        limit = LIMIT.parse(req)
        position = parse_cursor(req)
        async with nullcontext() if filters.text is None else self._searches:
            # One extra row shows whether there is a next page.
            found = await run_in(self._pool, lambda: list_jobs(filters, limit + 1, position))
        page = found[:limit]
        response = JobListResponse(
            items=await run_in(self._pool, job_responses, page, self._settings, filters.reach),
            next_cursor=encode_cursor(page[-1]) if len(found) > limit else None,
        )
        if not page:
            await run_in(self._pool, add_tenant_note, response, filters.reach)
        if filters.id_prefix is not None:
            matches = await run_in(self._pool, find_by_id_prefix, filters.id_prefix, filters.reach)
            response.deleted_job_ids = [job.job_id for job in matches if job.document.deleted_at is not None]
        resp.media = response

    @requires(TokenScope.SUBMIT)
    @operation(
        "orderDocument",
        {202: json_response(SubmissionResponse, Location=LOCATION)},
        errors=(409, 415, 422),
        parameters=[IDEMPOTENCY_KEY],
        body={FORM: FormSubmission, JSON: JsonSubmission},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Submit a document (billable).

        Returns 202 and the job once the job and any uploaded file are stored. A different request under the
        `document_id` of a document without a result corrects it, if its latest job has ended.

        Raises:
            Problem: 400, 403, 415.
            RequestRejected: 413, 422.
            RequestConflict: 409; 422 where an `Idempotency-Key` was sent, 409 while that is in flight.
            StoreUnavailable: 503.
        """
        async with self._in_flight.lock(req):
            response = await self._accept(req)
        resp.media = response
        resp.status = falcon.HTTP_202
        resp.location = url("/v1/documents", response.job_id)

    async def _accept(self, req: falcon.asgi.Request) -> SubmissionResponse:
        match media_type(req):
            case "multipart/form-data":
                async with self._uploads.receive(req) as upload:
                    submission = await self._dependencies.read(
                        req, text_size(upload.fields), lambda: self._form_submission(req, upload)
                    )
                    accepted, response = await run_in(self._pool, self._store_submission, req, submission, upload)
            case "application/json":
                body = await read_body(req, MAX_JSON)
                submission = await self._dependencies.read(
                    req, len(body), lambda: self._validator.validate(req, json_submission_fields(body))
                )
                accepted, response = await run_in(self._pool, self._store_submission, req, submission, None)
            case _:
                raise Problem(
                    415, "unsupported_media_type", "Send multipart/form-data with a file, or JSON with source_url."
                )
        if accepted.created:
            await self._dependencies.enqueue_job(first_step(accepted.job), accepted.job)
        return response

    def _form_submission(self, req: falcon.asgi.Request, upload: Upload) -> Submission:
        submission = self._validator.validate(req, uploaded_fields(upload))
        # Up to release 0.7, an array without a JSON type was split at its commas, like any other text.
        earlier_tags = split_tags(upload.fields.get("tags", ()))
        return submission.with_earlier_tags(tuple(earlier_tags))

    def _store_submission(
        self, req: falcon.asgi.Request, submission: Submission, upload: Upload | None
    ) -> tuple[Accepted, SubmissionResponse]:
        submission = with_known_id(submission)
        initiator = bearer_of(req).name
        key_id = derived_id(req)
        now = self._clock()
        quotas = self._settings.storage_quotas
        with (
            nullcontext() if upload is None else upload.placing(self._store, submission, quotas),
            idempotent_transaction(key_id, f"document {submission.document_uuid}", now) as is_new_key,
        ):
            # A key stands for one request. One that named the document stays in use after its row has expired.
            is_key_in_use = key_id is not None and (not is_new_key or key_id == submission.document_uuid)
            corrects = Corrects.NEVER if is_key_in_use else Corrects.ALWAYS
            accepted = accept_document(
                submission, upload, self._store, quotas, initiator=initiator, now=now, corrects=corrects
            )
            if submission.upload_local and not accepted.created:
                accepted = self._upload_repeated(submission, accepted, initiator, now)
            job_id, state = response_for_key(key_id, accepted, is_new_key=is_new_key)
            if not accepted.created:
                _record_repeat(req, submission, accepted.job, now)
        return accepted, SubmissionResponse(job_id=job_id, document_id=submission.document_id, state=state)

    def _upload_repeated(self, submission: Submission, repeated: Accepted, token: str, now: datetime) -> Accepted:
        """Retry a repeated document with the provider, if it was parsed in local mode."""
        job = repeated.job
        has_ended_locally = job.state in FINAL and job.replaced_by is None and was_meant_to_be_local(job)
        if not has_ended_locally or has_local_kind(job):
            return repeated
        retry = create_retry(
            job,
            initiator=token,
            token=token,
            now=now,
            due_at=now + FIRST_CHECK_DELAY,
            caller=caller_of(submission.correlation_id),
            flags=submission.local_flags,
            settings=self._settings,
        )
        return Accepted(Snapshot(retry), created=True)


class DocumentJob(Resource):
    """``GET``, ``DELETE /v1/documents/{job_id}``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._eraser = Eraser(dependencies)
        self._limits = configured_limits(dependencies.settings)

    @requires(TokenScope.READ)
    @operation("getJob", {200: json_response(JobDetailResponse)}, errors=(404, 410))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Get a job.

        Includes the job's history and, if it has not started, its queue position and expected start time.

        Raises:
            NotFound: the token cannot see such a job.
            Problem: 410, it was deleted.
        """
        resp.media = await run_in(self._pool, self._view, job_id, bearer_of(req))

    @requires(TokenScope.SUBMIT)
    @operation("deleteDocument", {200: json_response(ErasureResponse)}, errors=(404,))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Delete a job's document.

        Deletes the document and all of its jobs, cancelling unfinished ones. Returns the deletion record.

        Raises:
            NotFound: the token cannot see such a job.
            StoreUnavailable: 503; the remaining files are removed later.
        """
        resp.media = await self._eraser.delete(req, job_id)

    def _view(self, job_id: UUID, bearer: Bearer) -> JobDetailResponse:
        # Read the history last, so that it is never older than the state.
        job = visible_job(job_id, bearer)
        position = estimate_start(job, self._limits, self._clock())
        return JobDetailResponse(
            **dict(job_response(job, self._settings, bearer.reach)),
            queue_position=position.jobs_ahead,
            expected_start_at=position.starts_at,
            needs_higher_limit=position.needs_higher_limit,
            history=HistoryEntryResponse.from_entries(history(job_id), bearer.reach),
        )


def _record_repeat(req: falcon.asgi.Request, submission: Submission, job: Job, now: datetime) -> None:
    caller = caller_of(submission.correlation_id)
    if derived_id(req) is None:
        caller = Caller.OTHER  # A command always sends a key. Another program may pass on the job's correlation id.
    chosen_id = submission.correlation_id
    if str(chosen_id) == correlation_id(req):
        chosen_id = None  # The request's own id is only the default, and differs between one caller's retries.
    record_repeat(job, caller, now, chosen_id)


def accept_document(
    submission: Submission,
    upload: Upload | None,
    store: Store,
    quotas: StorageQuotas,
    *,
    initiator: str,
    now: datetime,
    user_metadata: Mapping[str, str] | None = None,
    corrects: Corrects = Corrects.ALWAYS,
) -> Accepted:
    """Accept a submission and move its staged file, if any, into place, or do neither. `initiator` is the token's name.

    The move happens between the insert, which only one submission per `document_id` survives, and the commit. An
    earlier submission therefore keeps its file, and no job exists without one. A caller with a transaction of its own
    enters `upload.placing` before it.

    Raises:
        RequestConflict: the `document_id` was used for a different submission that cannot be corrected.
        StorageQuotaExceeded: the file does not fit in the tenant's quota.
        StoreUnavailable: the database or the store is unavailable.
    """
    accept = partial(
        accept_submission,
        submission,
        initiator=initiator,
        now=now,
        due_at=now + FIRST_CHECK_DELAY,
        user_metadata=user_metadata,
        token=initiator,
        quotas=quotas,
        corrects=corrects,
    )
    if upload is None:
        return accept()
    with upload.placing(store, submission, quotas), transaction():
        accepted = accept(content=upload.content)
        if accepted.created:
            upload.move(store, upload_path(accepted.job.document))
    return accepted


def first_step(job: Job) -> ActorName:
    """The actor that starts on a new job."""
    return "fetch_source" if job.document.raw_sha256 is None else "check_budget"


def uploaded_fields(upload: Upload) -> dict[str, Any]:
    """Return an upload's submission fields. A `filename` field overrides the file's own name."""
    named = {} if upload.filename is None else {"filename": upload.filename}
    return named | form_values(upload.fields)
