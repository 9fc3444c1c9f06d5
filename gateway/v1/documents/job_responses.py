"""The responses that describe jobs."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Self

from pydantic import Field

from domain.job.callers import Caller
from domain.job.coverage import remaining_pages, shows_result, sources_of
from domain.job.encoded_text import is_encoded_text
from domain.job.failure_advice import with_advice
from domain.job.fallback import is_fallback
from domain.job.local_version import has_outdated_pages, local_version_of
from domain.job.long_sheets import has_long_sheet
from domain.job.non_documents import is_non_document
from domain.job.states import STATUS_003, JobState, Provenance
from domain.job.waiting import WaitCause, wait_cause_of
from domain.money.amounts import to_credits, to_usd
from domain.money.page_limits import estimate_of
from domain.money.prices import Prices
from domain.reach import Reach
from domain.result.completeness import Completeness
from domain.settings import Mode, Routing, Settings
from gateway.http.responses import (
    PROVENANCE,
    CreditsSoFar,
    DocumentId,
    FailedPages,
    Filename,
    GivenId,
    Id,
    JobId,
    Number,
    Omittable,
    PagesGuessed,
    ResponseModel,
    Tenant,
    Tier,
    Time,
    Truncated,
    UsdSoFar,
    Warnings,
)
from gateway.v1.unknown_tenant import UnknownTenantNote
from models.jobs.attempts import find_settled_and_uploaded
from models.jobs.unresolved import find_retried
from models.jobs.visibility import hidden_jobs, without_hidden_jobs
from models.money.job_savings import saved_by_job
from models.money.price_history import past_prices
from models.storage.completeness import completeness_by_job
from models.tables import History, Job
from models.trial.open_data import is_simulated


class SubmissionResponse(ResponseModel):
    """The new job, or the existing job if the same request was submitted before."""

    job_id: JobId
    document_id: DocumentId
    state: JobState = Field(description="The job's state. `completed`, `failed`, `rejected` and `cancelled` are final.")


class JobResponse(ResponseModel):
    """A job. Amounts in credits and dollars are numbers. `provenance` says where the result came from.

    `truncated` is true if pages may be missing at the end of the result. `failed_pages` lists the pages that failed to
    parse (null if release 0.1 stored only their count). `warnings` says what is missing and how to get it.
    `remaining_pages` names the pages that a job which runs in ranges has not parsed yet, such as `21-50`, and
    `fallback_pages` those that the local parser stood in for. `local_pages` counts the pages that `routing=auto`
    parsed locally. `routing_note` says why routing was off for the document.
    `local_version` is the version of the local parser, if it made any of the result's pages.
    """

    job_id: JobId
    document_id: DocumentId
    user_id: GivenId = Field(description="Your id for the document's owner.")
    user_name: str | None = Field(description="The user's name, if an app sent one. It is not verified.")
    user_email: str | None = Field(description="The user's e-mail address, if an app sent one. It is not verified.")
    tenant: Tenant
    filename: Filename
    raw_sha256: str | None = Field(
        description="The SHA-256 of the file. Null if it is not fetched yet, or was replaced."
    )
    raw_bytes: int | None = Field(description="The size of the file. Null if `raw_sha256` is.")
    state: JobState = Field(description="The job's state. `completed`, `failed`, `rejected` and `cancelled` are final.")
    status_003: str = Field(description='The state under its name in the "003" pipeline.')
    tier: Tier
    pages: int | None = Field(description="The number of pages priced, or null until they are counted.")
    pages_guessed: PagesGuessed
    parsed_pages: int | None = Field(description="The number of pages in the result.")
    split: bool
    remaining_pages: str | None
    fallback_pages: str | None
    routing: Routing = Field(description="`auto` if the job may parse easy pages locally.")
    routing_note: str | None = Field(description="Why routing was off for the document.")
    local_pages: int = Field(description="The number of pages that `routing=auto` parsed locally.")
    local_version: int | None = Field(
        description="The version of the local parser, if it made any of the result's pages."
    )
    is_outdated: bool = Field(
        description="True if the job has completed with local pages, and a later version of the local parser changed "
        "how its kind of file is read. A retry renews them."
    )
    saved_credits: Number = Field(
        description="What the request would have cost more if sent straight to LlamaParse, as in the usage report."
    )
    estimate_credits: Number | None = Field(
        description="The quoted cost in credits, or null until the job is priced. "
        "For an unfinished job that is split, or whose pages are estimated, the expected cost of its missing pages. "
        "That is null if the document has turned out to be longer than estimated."
    )
    credits: CreditsSoFar
    usd: UsdSoFar
    settled: bool = Field(description="False while the job has a reservation, for example until its bill is reported.")
    uploaded: bool = Field(description="True once this job has begun to upload its file to the provider.")
    provenance: Provenance | None = Field(description=PROVENANCE)
    is_fallback: bool = Field(
        description="True if the local parser stood in for pages that were meant for the provider, as in an outage."
    )
    is_encoded_text: bool = Field(
        description="True if the file is parsed locally because it is e-mail, MHTML, PostScript or mostly Base64, "
        "which LlamaParse does not read. False until the job is priced."
    )
    is_non_document: bool = Field(
        description="True if `documents_only` keeps the file local, because it is a private key, text that holds one, "
        "JSON, or plain text or an unknown type under a name that is not a document's. False until the job is priced, "
        "and if `is_encoded_text` is true."
    )
    has_long_sheet: bool = Field(
        description="True if the file is parsed locally because it has a sheet with over 64 KB of text, which "
        "LlamaParse would cut. False until the job is priced."
    )
    simulated: bool = Field(
        description="True if the bundled simulator stood in for the provider. The result and cost are then not real."
    )
    truncated: Truncated
    failed_pages: FailedPages
    warnings: Warnings
    reason: str | None = Field(description="A stable code that says why the job ended without a result.")
    message: str | None = Field(description="Why the job failed or is waiting, for people. The wording may change.")
    waits_for: WaitCause | None = Field(
        description="What a `deferred` job waits for: `budget`, `credits` in the provider account, or the pages of "
        "a `duplicate`. Null in other states, and if the job only waits for its turn."
    )
    tags: list[str] = Field(description="The labels given with the submission.")
    metadata: dict[str, str] = Field(description="The string pairs given with the submission.")
    priority: int = Field(description="Jobs with a higher priority start first.")
    correlation_id: Id = Field(description="An id that is included in the job's log lines and events.")
    requested_by: Caller | None = Field(
        description="`command` if `parse` or `compare` asked for this job, and `other` for any other caller. "
        "Null if an earlier release left that unknown."
    )
    joined_by: Caller | None = Field(
        description="Set if another caller repeated the request, and so waits for the job too. "
        "It is `command` only if every such caller is `parse` or `compare`."
    )
    claims: list[str] | None = Field(
        description="A name for each output folder, or run without one, that has waited for the job and has not "
        "withdrawn. Null if the job never had a claim."
    )
    due_at: Time | None = Field(description="When Parsegate next checks the job. Null in a final state.")
    created_at: Time = Field(description="When the job was created.")
    updated_at: Time = Field(description="When the job last changed.")
    finished_at: Time | None = Field(description="When the job reached a final state.")
    kept_until: Time | None = Field(
        description="When retention deletes the document, unless it has a later job. "
        "Null if the job has not ended, or retention is off."
    )
    parsed_at: Time | None = Field(
        description="When the oldest of the result's pages was parsed. It is before the job if pages were reused."
    )
    parsed_path: str | None = Field(description="The path of the result's Markdown in the store.")
    parsed_sha256: str | None = Field(description="The SHA-256 of the file at `parsed_path`.")
    mode: Mode | None = Field(
        description="The mode that was chosen for this job, or null if it follows the active mode."
    )
    is_kept_local: bool = Field(
        description="True if local mode was chosen for this job. Only a request with `upload_local` uploads its file."
    )
    documents_only: bool = Field(description="True if the file is uploaded only if it is a document.")
    reused_from: Id | None = Field(description="The job whose result was copied, at no cost. If several, the last.")
    copied_from: list[Id] = Field(description="Every job that pages were copied from, at no cost.")
    redoes: Id | None = Field(description="The earlier job that this one repeats.")
    batch_id: Id | None = Field(description="The batch that the job belongs to.")

    @classmethod
    def from_job(
        cls,
        job: Job,
        settings: Settings,
        completeness: Completeness,
        saved: int,
        *,
        settled: bool,
        uploaded: bool,
        is_retried: bool,
    ) -> Self:
        """Describe a job.

        Dollars use the price at the time that it finished or was last updated. `saved` is in millicredits.
        """
        prices = past_prices(settings, job.finished_at or job.updated_at)
        has_result = shows_result(job)
        return cls(
            job_id=job.job_id,
            document_id=job.document.given_id,
            user_id=job.document.given_user_id,
            user_name=job.document.user_name,
            user_email=job.document.user_email,
            tenant=job.tenant,
            filename=job.replaced_filename or job.document.filename,
            raw_sha256=None if job.replaced_by else job.document.raw_sha256,
            raw_bytes=None if job.replaced_by else job.document.raw_bytes,
            state=job.state,
            status_003=STATUS_003[job.state],
            tier=job.tier,
            pages=job.pages,
            pages_guessed=job.pages_guessed,
            parsed_pages=job.parsed_pages if has_result else None,
            split=job.split,
            remaining_pages=str(remaining_pages(job)) or None,
            fallback_pages=job.fallback_pages,
            routing=job.routing,
            routing_note=job.routing_note,
            local_pages=job.local_pages,
            local_version=local_version_of(job),
            is_outdated=job.state == JobState.COMPLETED and has_outdated_pages(job),
            saved_credits=to_credits(saved),
            estimate_credits=_estimate_credits(job, prices),
            credits=to_credits(job.cost),
            usd=to_usd(job.cost, prices.usd_per_credit),
            settled=settled,
            uploaded=uploaded,
            provenance=job.provenance if has_result else None,
            is_fallback=has_result and is_fallback(job),
            is_encoded_text=is_encoded_text(job),
            is_non_document=is_non_document(job),
            has_long_sheet=has_long_sheet(job),
            simulated=is_simulated(job),
            **completeness,
            reason=job.reason,
            message=with_advice(job.message, job.reason, is_retried=is_retried),
            waits_for=wait_cause_of(job),
            tags=job.tags,
            metadata=job.document.metadata or {},
            priority=job.priority,
            correlation_id=job.correlation_id,
            requested_by=job.requested_by,
            joined_by=job.joined_by,
            claims=job.claims,
            due_at=job.due_at,
            created_at=job.created_at,
            updated_at=job.updated_at,
            finished_at=job.finished_at,
            kept_until=_kept_until(job, settings),
            parsed_at=job.parsed_at if has_result else None,
            # A partial result's files are replaced as it grows, so their path is not published.
            parsed_path=job.parsed_path if job.state == JobState.COMPLETED else None,
            parsed_sha256=job.parsed_sha256 if job.state == JobState.COMPLETED else None,
            mode=job.mode,
            is_kept_local=job.is_kept_local,
            documents_only=job.documents_only,
            reused_from=job.reused_from,
            copied_from=sources_of(job),
            redoes=job.redoes,
            batch_id=job.batch_id,
        )


def _kept_until(job: Job, settings: Settings) -> datetime | None:
    if job.finished_at is None or settings.retention_days is None:
        return None
    try:
        return job.finished_at + timedelta(days=settings.retention_days)
    except OverflowError:
        return None  # The period ends after the year 9999.


def _estimate_credits(job: Job, prices: Prices) -> Decimal | None:
    estimate = estimate_of(job, prices)
    return None if estimate is None else to_credits(estimate)


class HistoryEntryResponse(ResponseModel):
    """A state change of a job or of one of its attempts."""

    at: Time
    attempt_id: Id | None
    before: str | None
    after: str
    who: str = Field(validation_alias="initiator")
    why: str

    @classmethod
    def from_entries(cls, entries: Sequence[History], reach: Reach) -> list[Self]:
        """This may query the database, so call it in a thread."""
        responses = [cls.model_validate(entry) for entry in entries]
        for response in responses:
            response.why = without_hidden_jobs(response.why, reach)
        return responses


class JobDetailResponse(JobResponse):
    """A job with its history. A job that has not started also has its queue position and expected start time."""

    queue_position: int | None = Field(description="The job's position among those waiting to start.")
    expected_start_at: Time | None = Field(description="When a waiting job is expected to start.")
    needs_higher_limit: bool = Field(
        description="True if the job waits for a budget whose whole limit it exceeds. No reset helps, so it has no "
        "`expected_start_at`."
    )
    history: list[HistoryEntryResponse] = Field(description="The state changes of the job and its attempts.")


class JobListResponse(ResponseModel):
    """A page of jobs. `next_cursor` is null on the last page. `deleted_job_ids` also match `id_prefix`."""

    items: list[JobResponse]
    next_cursor: str | None
    deleted_job_ids: Omittable[list[Id]] = None
    note: UnknownTenantNote = None


def job_response(job: Job, settings: Settings, reach: Reach) -> JobResponse:
    """Describe a job. This may query the database, so call it in a thread."""
    return job_responses([job], settings, reach)[0]


def job_responses(jobs: Sequence[Job], settings: Settings, reach: Reach) -> list[JobResponse]:
    """Describe several jobs, with no more queries than for one. Call it in a thread."""
    completeness = completeness_by_job(jobs)
    saved = saved_by_job(jobs, reach)
    settled, uploaded = find_settled_and_uploaded(jobs)
    retried = find_retried(jobs)
    responses = [
        JobResponse.from_job(
            job,
            settings,
            completeness[job.job_id],
            saved[job.job_id].total,
            settled=job.job_id in settled,
            uploaded=job.job_id in uploaded,
            is_retried=job.job_id in retried,
        )
        for job in jobs
    ]
    _remove_hidden_jobs(responses, reach)
    return responses


def _remove_hidden_jobs(responses: Sequence[JobResponse], reach: Reach) -> None:
    hidden = hidden_jobs({source for response in responses for source in response.copied_from}, reach)
    for response in responses:
        response.copied_from = [source for source in response.copied_from if source not in hidden]
        if response.reused_from in hidden:
            response.reused_from = None
