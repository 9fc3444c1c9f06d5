"""Finds the job of an earlier, equal request, or creates one. The clients retry, and send no idempotency key."""

import json
from contextlib import nullcontext
from dataclasses import dataclass
from datetime import datetime
from hashlib import sha256
from uuid import UUID, uuid4

import falcon.asgi

from domain.job.duplicates import suits_routing
from domain.job.fallback import has_mock_pages
from domain.job.local_kinds import has_local_kind
from domain.job.local_only import LOCAL_ONLY_TAG
from domain.job.local_version import has_outdated_pages
from domain.job.page_sets import PageSet
from domain.job.states import FINAL, JobState
from domain.job.submission import Submission, extension
from domain.money.pricing import DEFAULT_TIER, TIERS
from domain.settings import Mode, Routing
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.ocr.model_names import Model
from gateway.ocr.users import named_user
from gateway.resource import Service
from gateway.v1.documents.resource import FIRST_CHECK_DELAY, accept_document, first_step
from gateway.v1.documents.submission import SubmissionValidator
from models.admin.tokens import Bearer
from models.jobs.duplicates import has_fresh_pages
from models.jobs.idempotency import create_once, find_call_job
from models.jobs.local_choices import mode_kept_by_retry
from models.jobs.local_only import mark_tag_automatic
from models.jobs.records import get_job, latest_job
from models.jobs.redo import create_retry
from models.jobs.snapshot import get_snapshot
from models.jobs.user_names import UserName, record_user_name
from models.jobs.waiting_callers import NO_BUDGET
from models.tables import Job


@dataclass(frozen=True, kw_only=True)
class Work:
    """What a request asks to have parsed: an `upload` or a `url`.

    Attributes:
        model: a tier or a `Model`.
        is_model_automatic: the route chose the local parser, although the caller did not ask for it.
    """

    model: str
    is_model_automatic: bool = False
    upload: Upload | None = None
    url: str | None = None
    filename: str | None = None
    pages: PageSet | None = None


@dataclass(frozen=True)
class Submitted:
    """A request's job. Unless `expects_local`, a page from the local parser is a fallback or encoded text."""

    job: Job
    expects_local: bool


class OcrJobs(Service):
    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)

    async def submit(self, req: falcon.asgi.Request, work: Work) -> Submitted:
        """Return the job that answers a request. Raises the same errors as any submission."""
        submitted, is_new = await run_in(self._pool, self._submit, req, work)
        if is_new:
            await self._dependencies.enqueue_job(first_step(submitted.job), submitted.job)
        return submitted

    def _submit(self, req: falcon.asgi.Request, work: Work) -> tuple[Submitted, bool]:
        bearer = bearer_of(req)
        now = self._clock()
        user = named_user(req)
        submission = self._submission(req, work, user.user_id)
        expects_local = self._expects_local(work.model)
        call = _call_hash(bearer, submission, work, expects_local)
        first_id = find_call_job(call, now)
        earlier = None if first_id is None else _latest_job_for_same_file(get_job(first_id))
        if earlier is not None and self._suits(earlier, submission):
            if self._answers_repeat(earlier, work, expects_local, now):
                return Submitted(earlier, expects_local), False
            if work.upload is not None and _can_be_retried(earlier):
                # A retry stores no second file, and keeps the pages that were paid for.
                retry = create_retry(
                    earlier,
                    initiator=bearer.name,
                    token=bearer.name,
                    now=now,
                    due_at=now + FIRST_CHECK_DELAY,
                    settings=self._settings,
                )
                return Submitted(get_job(retry.job_id), expects_local), True
        job_id, is_new = self._create(call, submission, work, user.name, bearer.name, first_id)
        return Submitted(get_job(job_id), expects_local), is_new

    def _suits(self, earlier: Job, submission: Submission) -> bool:
        """Whether an earlier job fits the request's routing and the current mode. Its retry would stay local too."""
        was_made_local = earlier.mode is Mode.LOCAL and submission.mode is None
        if was_made_local and self._dependencies.read_mode().mode is not Mode.LOCAL:
            return False
        return suits_routing(earlier, submission.effective_routing)

    def _expects_local(self, model: str) -> bool:
        if model == Model.DEFAULT:
            return self._dependencies.read_mode().mode is Mode.LOCAL
        return model == Model.LOCAL

    def _submission(self, req: falcon.asgi.Request, work: Work, user_id: object) -> Submission:
        tier = work.model if work.model in TIERS else DEFAULT_TIER
        # Any other option would make it different work from a plain submission. Linked figures are saved by default.
        options = {} if work.pages is None else {"page_ranges": {"target_pages": str(work.pages)}}
        fields = {
            "document_id": str(uuid4()),
            "user_id": user_id,
            "source_url": work.url,
            "filename": work.filename,
            "tier": tier,
            "options": options,
        }
        submission = self._validator.validate(req, fields)
        if work.model == Model.LOCAL:
            local_only = {"mode": Mode.LOCAL, "routing": Routing.PROVIDER, "tags": (LOCAL_ONLY_TAG,)}
            return submission.model_copy(update=local_only)
        return submission

    def _answers_repeat(self, job: Job, work: Work, expects_local: bool, now: datetime) -> bool:
        """Whether a repeated request gets this job's outcome, and not a new job."""
        if job.state not in FINAL:
            return True
        if not self._is_fresh(job, now):
            return False
        if job.state == JobState.COMPLETED:
            is_fallback = has_mock_pages(job) and not expects_local and not has_local_kind(job)
            # A URL is fetched again. If its content is the same, the pages are copied.
            return work.upload is not None and not job.truncated and not is_fallback
        return job.state == JobState.FAILED and job.reason != NO_BUDGET and _may_be_billed_without_result(job)

    def _is_fresh(self, job: Job, now: datetime) -> bool:
        """Whether a job that has ended is recent enough, and a new job would get the same pages."""
        age_s = (now - (job.finished_at or now)).total_seconds()
        reuse_seconds = self._settings.reuse_seconds
        if reuse_seconds is not None and age_s > reuse_seconds:
            return False
        return not has_outdated_pages(job) and has_fresh_pages(job, self._settings, now)

    def _create(
        self,
        call: str,
        submission: Submission,
        work: Work,
        user_name: UserName | None,
        initiator: str,
        stale_id: UUID | None,
    ) -> tuple[UUID, bool]:
        now = self._clock()
        quotas = self._settings.storage_quotas
        upload = work.upload

        def accept() -> UUID:
            job = accept_document(submission, upload, self._store, quotas, initiator=initiator, now=now).job
            if user_name is not None:
                record_user_name(job.document_id, user_name)
            if work.is_model_automatic:
                mark_tag_automatic(job.document_id)
            return job.job_id

        with nullcontext() if upload is None else upload.placing(self._store, submission, quotas):
            return create_once(call, accept, is_repeat=True, arrived_at=now, now=now, stale=stale_id)


def _latest_job_for_same_file(first: Job) -> Job | None:
    """A call's job or its latest retry. None if the document was deleted, or a correction has replaced its file."""
    latest = latest_job(first.document_id)
    # Read again, because a correction may have come in between.
    is_replaced = get_job(first.job_id).replaced_by is not None
    return None if latest is None or is_replaced or latest.document.deleted_at is not None else latest


def _may_be_billed_without_result(job: Job) -> bool:
    """Whether an attempt was billed for pages that it did not deliver, or its bill is still to come."""
    attempts = get_snapshot(job.job_id).attempts
    return any(attempt.settled_at is None or (attempt.billed and not attempt.parsed_pages) for attempt in attempts)


def _can_be_retried(earlier: Job) -> bool:
    """Whether a retry gives a program what it asks for. It would stay local if the bytes were tagged since."""
    is_diverted = earlier.mode is None and mode_kept_by_retry(earlier, earlier) is not None
    return earlier.state != JobState.COMPLETED and not is_diverted


def _call_hash(bearer: Bearer, submission: Submission, work: Work, expects_local: bool) -> str:
    """Equal for requests that may share a job. The route, the file's name and the presentation do not count."""
    source = work.url if work.upload is None else work.upload.content.sha256
    identity = [
        "ocr",
        str(bearer.token_id),
        str(submission.user_uuid),
        source,
        extension(submission.display_name),
        submission.tier,
        submission.options,
        submission.mode,
        expects_local,
    ]
    if work.is_model_automatic:
        identity.append("automatic")
    if work.upload is not None and work.upload.content.charset:
        identity.append(work.upload.content.charset)
    return sha256(json.dumps(identity, sort_keys=True).encode()).hexdigest()
