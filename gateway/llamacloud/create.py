"""Create jobs from LlamaCloud API requests, without creating a second job when a client retries."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Annotated, Any, Final, NotRequired, TypedDict
from uuid import UUID, uuid4

import falcon.asgi
from pydantic import ConfigDict, Field

from domain.errors import RequestRejected
from domain.job.duplicates import suits_routing
from domain.job.options import options_schema
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.money.pricing import TIERS
from domain.result.reader_format import ReaderFormat
from domain.wire.messages import ActorName
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import parse_json_body
from gateway.http.middleware import header_text, recheck_token
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.llamacloud.budget import BudgetPrecheck
from gateway.llamacloud.parameters import Metadata, parse_create_request
from gateway.llamacloud.views import parse_id
from gateway.llamacloud.webhooks import MAX_WEBHOOKS, WebhookParser, WebhookRequest
from gateway.resource import Service
from gateway.uploaded_files import UploadedFiles
from gateway.v1.documents.resource import accept_document
from gateway.v1.documents.submission import HttpUrl, SubmissionValidator
from gateway.v1.money.page_counts import PageCounter
from models.jobs.duplicates import has_retired_pages
from models.jobs.idempotency import create_once, find_call_job
from models.jobs.reader_jobs import set_format
from models.jobs.records import Accepted, get_job
from models.jobs.redo import WITHOUT_RESULT, job_with_result
from models.outbox.job_webhooks import Webhook, add_webhooks
from models.storage.files import get_file
from models.tables import Job

RETRY_COUNT_HEADER: Final = "x-stainless-retry-count"
"""The SDK's count of earlier tries of this call."""
RETRY_WINDOW: Final = timedelta(minutes=30)
"""How long after a job fails a retry can still belong to it: the SDK's response timeout plus its backoff."""
DEFAULT_FILENAME: Final = "document"


def _add_option_properties(schema: dict[str, Any]) -> None:
    """Add the parse options as top-level properties."""
    properties = schema["properties"]
    properties |= {name: option for name, option in options_schema()["properties"].items() if name not in properties}


class _CreateRequestBase(TypedDict):
    """The fields common to all create requests."""

    __pydantic_config__ = ConfigDict(extra="forbid", json_schema_extra=_add_option_properties)  # type: ignore[misc]

    tier: Annotated[str, Field(json_schema_extra={"enum": list(TIERS)})]
    version: str
    user_metadata: NotRequired[Metadata | None]
    webhook_configurations: NotRequired[Annotated[list[WebhookRequest], Field(max_length=MAX_WEBHOOKS)] | None]
    client_name: NotRequired[Any]


class ParseFileRequest(_CreateRequestBase):
    """A request to parse a previously uploaded file."""

    file_id: str
    source_url: NotRequired[None]


class ParseUrlRequest(_CreateRequestBase):
    """A request to parse the file at a URL."""

    source_url: HttpUrl
    file_id: NotRequired[None]


class JobCreator(Service):
    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._submissions = SubmissionValidator(dependencies.settings)
        self._webhooks = WebhookParser(dependencies)
        self._budget = BudgetPrecheck(dependencies, counting)
        self._files = UploadedFiles(dependencies)

    async def from_reference(self, req: falcon.asgi.Request, body: bytes) -> Job:
        """Create a job for a previously uploaded file or a URL.

        Raises:
            Problem: 400 for invalid JSON; 402 if the budget is exhausted under the `reject` policy.
            NotFound: the file does not exist.
            RequestRejected: the request is invalid.
        """
        request, fields, extras = await self._dependencies.read(
            req, len(body), lambda: self._parse_request(parse_json_body(body))
        )
        file_id, url = request.get("file_id"), request.get("source_url")
        if (file_id is None) == (url is None):
            raise RequestRejected("Specify exactly one of file_id and source_url.")
        call = await self._identify_call(req, request, "")
        if url is not None:
            return await self._create_from_url(req, call, url, fields, extras)
        if not isinstance(file_id, str):
            raise RequestRejected("file_id must be a string.")
        file = await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).tenant_reach)
        submission = self._submissions.validate(req, fields | {"filename": file.name, "document_id": str(uuid4())})
        async with self._files.staged(file) as upload:
            await self._check_budget(req, call, submission, upload)
            return await self._create_with_file(call, submission, upload, extras)

    async def from_upload(self, req: falcon.asgi.Request, upload: Upload, request: object) -> Job:
        """Create a job for a file sent with the request. Raises as `from_reference` does."""
        request, fields, extras = self._parse_request(request)
        if request.get("file_id") is not None or request.get("source_url") is not None:
            raise RequestRejected("file_id and source_url cannot be combined with an upload.")
        call = await self._identify_call(req, request, _upload_fingerprint(upload))
        return await self._create_from_upload(req, call, upload, fields, extras)

    async def from_reader(
        self, req: falcon.asgi.Request, upload: Upload | None, request: dict[str, Any], reader_format: ReaderFormat
    ) -> Job:
        """Create a job from a translated LlamaIndex reader request. `upload` is None if it has a `source_url`."""
        _, fields, extras = self._parse_request(request)
        extras = replace(extras, reader_format=reader_format)
        call = await self._identify_call(
            req, request | reader_format.changes(), "" if upload is None else _upload_fingerprint(upload)
        )
        # The reader does not mark its retries, so any repeated call may be one.
        stale_job_id = await run_in(self._pool, _find_stale_job, call, self._is_stale_for_reader)
        call = replace(call, is_retry=True, stale_job_id=stale_job_id)
        if upload is None:
            return await self._create_from_url(req, call, request["source_url"], fields, extras)
        return await self._create_from_upload(req, call, upload, fields, extras)

    async def _create_from_url(
        self, req: falcon.asgi.Request, call: _Call, url: object, fields: dict[str, Any], extras: Extras
    ) -> Job:
        submission = self._submissions.validate(req, fields | {"source_url": url, "document_id": str(uuid4())})
        await self._check_budget(req, call, submission, None)
        return await self._create_and_enqueue(
            lambda: self._create_once(call, extras, lambda: self._accept(submission, None, extras, call.initiator)),
            "fetch_source",
        )

    async def _create_from_upload(
        self, req: falcon.asgi.Request, call: _Call, upload: Upload, fields: dict[str, Any], extras: Extras
    ) -> Job:
        submission = self._submissions.validate(
            req, fields | {"filename": upload.filename or DEFAULT_FILENAME, "document_id": str(uuid4())}
        )
        await self._check_budget(req, call, submission, upload)
        return await self._create_with_file(call, submission, upload, extras)

    def _parse_request(self, request: object) -> tuple[dict[str, Any], dict[str, Any], Extras]:
        """Return the request as a dict, its submission fields and its extras."""
        fields, metadata, webhooks = parse_create_request(request)
        assert isinstance(request, dict)
        return request, fields, Extras(metadata, self._webhooks.parse(webhooks))

    async def _identify_call(self, req: falcon.asgi.Request, request: Mapping[str, Any], content: str) -> _Call:
        bearer, retry_count = bearer_of(req), header_text(req, RETRY_COUNT_HEADER) or ""
        text = json.dumps([str(bearer.token_id), req.path, request, content], sort_keys=True)
        is_retry = retry_count.isascii() and retry_count.isdigit() and int(retry_count[:9]) > 0
        # Date the call from its headers, because the body may have taken hours to arrive.
        elapsed = timedelta(seconds=self._dependencies.monotonic() - req.context.started)
        arrived_at = await run_in(self._pool, self._clock) - elapsed
        call = _Call(sha256(text.encode()).hexdigest(), bearer.name, is_retry, arrived_at)
        if not is_retry:
            return call
        stale_job_id = await run_in(self._pool, _find_stale_job, call, self._is_stale_for_retry)
        return replace(call, stale_job_id=stale_job_id)

    def _is_stale_for_retry(self, job: Job, call: _Call) -> bool:
        """True if a call that the SDK marked as a retry needs a new job."""
        if not suits_routing(job, self._settings.routing):
            return True
        # A job that failed long ago belongs to an earlier, identical call.
        return _lacks_result(job) and _ended_at(job, call) <= call.arrived_at - RETRY_WINDOW

    def _is_stale_for_reader(self, job: Job, call: _Call) -> bool:
        """True if a repeated upload of the reader needs a new job."""
        if job.reader_finished or not suits_routing(job, self._settings.routing):
            return True
        if _lacks_result(job):
            return _ended_at(job, call) <= call.arrived_at
        if job.state != JobState.COMPLETED:
            return False
        # The reader is served the result of a later retry or redo, which may be on another tier.
        served_jobs = {job, job_with_result(job)}
        return any(has_retired_pages(served, self._settings, call.arrived_at) for served in served_jobs)

    async def _check_budget(
        self, req: falcon.asgi.Request, call: _Call, submission: Submission, upload: Upload | None
    ) -> None:
        """Run the budget precheck. A retry gets its existing job even if the budget is now exhausted."""
        try:
            await self._budget.check(submission, upload, bearer_of(req))
        except Problem:
            if not call.is_retry:
                raise
            if await run_in(self._pool, find_call_job, call.sha256, call.arrived_at) in (None, call.stale_job_id):
                raise
        if upload is not None:
            # Copying or counting takes time, and the token may have been revoked meanwhile.
            await recheck_token(req)

    async def _create_with_file(self, call: _Call, submission: Submission, upload: Upload, extras: Extras) -> Job:
        def create_job() -> _CallResult:
            with upload.placing(self._store, submission, self._settings.storage_quotas):
                return self._create_once(call, extras, lambda: self._accept(submission, upload, extras, call.initiator))

        return await self._create_and_enqueue(create_job, "check_budget")

    async def _create_and_enqueue(self, create_job: Callable[[], _CallResult], actor: ActorName) -> Job:
        result = await run_in(self._pool, create_job)
        if result.created:
            await self._dependencies.enqueue_job(actor, result.job, delivery_ids=result.delivery_ids)
        return result.job

    def _create_once(self, call: _Call, extras: Extras, accept: Callable[[], Accepted]) -> _CallResult:
        delivery_ids: list[UUID] = []

        def create() -> UUID:
            job = accept().job
            add_webhooks(job, extras.webhooks, self._clock(), deliver=delivery_ids.append)
            if extras.reader_format is not None:
                set_format(job.job_id, extras.reader_format)
            return job.job_id

        now = self._clock()
        job_id, created = create_once(
            call.sha256, create, is_repeat=call.is_retry, arrived_at=call.arrived_at, now=now, stale=call.stale_job_id
        )
        return _CallResult(get_job(job_id), created, delivery_ids)

    def _accept(self, submission: Submission, upload: Upload | None, extras: Extras, initiator: str) -> Accepted:
        now = self._clock()
        return accept_document(
            submission,
            upload,
            self._store,
            self._settings.storage_quotas,
            initiator=initiator,
            now=now,
            user_metadata=extras.metadata,
        )


def _upload_fingerprint(upload: Upload) -> str:
    return f"{upload.content.sha256} {upload.filename or DEFAULT_FILENAME}"


def _lacks_result(job: Job) -> bool:
    """True if a job has ended without a result, or was deleted."""
    return job.state in WITHOUT_RESULT or job.document.deleted_at is not None


def _ended_at(job: Job, call: _Call) -> datetime:
    """When a job ended. A deleted one that has yet to end counts as ending with the call's arrival."""
    return job.finished_at or call.arrived_at


def _find_stale_job(call: _Call, is_stale: Callable[[Job, _Call], bool]) -> UUID | None:
    """Return the job of an earlier identical call if it must not be reused."""
    job_id = find_call_job(call.sha256, call.arrived_at)
    if job_id is not None and is_stale(get_job(job_id), call):
        return job_id
    return None


@dataclass(frozen=True)
class Extras:
    """The parts of a create request that are stored separately from the submission."""

    metadata: Mapping[str, str] | None
    webhooks: Sequence[Webhook]
    reader_format: ReaderFormat | None = None


@dataclass(frozen=True)
class _Call:
    """Identifies a create call, to recognize its retries.

    Args:
        sha256: a hash of the token id, path, request and file.
        stale_job_id: a job created by an identical call that must not be reused.
    """

    sha256: str
    initiator: str
    is_retry: bool
    arrived_at: datetime
    stale_job_id: UUID | None = None


@dataclass(frozen=True)
class _CallResult:
    """A call's job. If the call created it, `delivery_ids` are its `parse.pending` events, yet to be enqueued."""

    job: Job
    created: bool
    delivery_ids: Sequence[UUID]
