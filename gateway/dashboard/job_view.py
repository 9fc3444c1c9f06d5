"""A job's summary, shared by the job list and the job page."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.ids import NO_USER
from domain.job.coverage import remaining_pages, shows_result
from domain.job.encoded_text import is_encoded_text
from domain.job.failure_advice import with_advice
from domain.job.fallback import is_fallback
from domain.job.long_sheets import has_long_sheet
from domain.job.non_documents import is_non_document
from domain.job.provenance_labels import provenance_label
from domain.job.states import FROM_LOCAL_PARSER, JobState, Provenance
from domain.job.transitions import CANCELLED_BY
from domain.job.waiting import WaitCause, wait_cause_of
from domain.money.savings import Saving
from domain.reach import Reach
from domain.result.completeness import Completeness
from gateway.dashboard.money import Amount, Formatter
from gateway.dashboard.words.labels import words
from models.jobs.unresolved import UNSUCCESSFUL, find_retried
from models.money.job_savings import saved_by_job
from models.storage.completeness import completeness_by_job
from models.tables import Job
from models.trial.open_data import is_simulated, is_trial

JOBS_PATH: Final = "/dashboard/jobs"


@dataclass(frozen=True)
class JobView:
    """A job formatted for display.

    Args:
        reason: a failure's code.
        message: why the job is waiting or failed.
        has_simulated_tag: False in a trial, whose banner says it for all jobs.
    """

    job_id: UUID
    filename: str
    is_deleted: bool
    tenant: str
    state: JobState
    waits_for: WaitCause | None
    is_fallback: bool
    source: str | None
    tier: str
    pages: str
    cost: Amount
    saved: Amount | None
    saved_by: str
    submitted_at: str
    reason: str | None
    message: str | None
    warnings: Sequence[str]
    lacks_pages: bool
    is_simulated: bool
    has_simulated_tag: bool
    user_id: str | None
    user_name: str | None
    token: str | None

    @classmethod
    def from_job(
        cls, job: Job, formatter: Formatter, completeness: Completeness, saving: Saving, *, is_retried: bool
    ) -> JobView:
        prices = formatter.priced_for(job)
        return cls(
            job_id=job.job_id,
            filename=job.replaced_filename or job.document.filename,
            is_deleted=job.document.deleted_at is not None,
            tenant=job.tenant,
            state=job.state,
            waits_for=wait_cause_of(job),
            is_fallback=is_fallback(job),
            source=_describe_source(job),
            tier=job.tier,
            pages=_describe_pages(job),
            cost=prices.amount(job.cost),
            saved=prices.amount(saving.total) if saving.total else None,
            saved_by=" and ".join(name for name, amount in saving._asdict().items() if amount),
            submitted_at=formatter.time(job.created_at),
            reason=job.reason if job.state in UNSUCCESSFUL else None,
            message=describe_message(job, is_retried=is_retried),
            warnings=completeness["warnings"],
            lacks_pages=bool(completeness["truncated"] or completeness["failed_pages"]),
            is_simulated=is_simulated(job),
            has_simulated_tag=is_simulated(job) and not is_trial(),
            user_id=None if job.document.user_id == NO_USER else str(job.document.given_user_id),
            user_name=job.document.user_name,
            token=job.token,
        )


def job_views(jobs: Sequence[Job], formatter: Formatter, reach: Reach) -> list[JobView]:
    completeness = completeness_by_job(jobs)
    savings = saved_by_job(jobs, reach)
    retried = find_retried(jobs)
    return [
        JobView.from_job(
            job, formatter, completeness[job.job_id], savings[job.job_id], is_retried=job.job_id in retried
        )
        for job in jobs
    ]


def describe_message(job: Job, *, is_retried: bool = False) -> str | None:
    """A job's message, to be shown beside its state. It does not repeat the state "Cancelled"."""
    if job.message is None or not job.message.startswith(CANCELLED_BY):
        return with_advice(job.message, job.reason, is_retried=is_retried)
    return f"Stopped by {job.message.removeprefix(CANCELLED_BY).rstrip('.')}."


def _describe_source(job: Job) -> str | None:
    """Say where a result came from, unless the provider parsed all of it for this job."""
    if not shows_result(job) or job.provenance is None or job.provenance == Provenance.REAL:
        return None
    if job.provenance != Provenance.MIXED:
        return provenance_words(job.provenance, job)
    if job.fallback_pages is not None:
        return f"Partly {provenance_label(Provenance.STAND_IN.value, is_fallback=is_fallback(job))}"
    if job.local_pages:
        return f"Partly {provenance_label(Provenance.ROUTED.value)}"
    return "Partly reused"


def provenance_words(provenance: Provenance, job: Job) -> str:
    """Say where a job's result, or one of its pages, came from."""
    if provenance in FROM_LOCAL_PARSER:
        label = provenance_label(
            provenance.value,
            is_fallback=is_fallback(job),
            is_encoded_text=is_encoded_text(job),
            is_non_document=is_non_document(job),
            has_long_sheet=has_long_sheet(job),
        )
        return label.capitalize()
    return words(provenance.value, "provenance")


def provenance_style(provenance: Provenance, job: Job) -> Provenance:
    """The CSS class of a page's tag. Local mode looks like routing, because only a fallback deserves a warning."""
    if provenance == Provenance.STAND_IN and not is_fallback(job):
        return Provenance.ROUTED
    return provenance


def _describe_pages(job: Job) -> str:
    if job.parsed_pages is not None and shows_result(job):
        if remaining_pages(job) and job.pages and not job.pages_guessed:
            return f"{job.parsed_pages} of {job.pages}"
        return str(job.parsed_pages)
    if job.pages is None:
        return ""
    if job.pages_guessed:
        return f"at most {job.pages}"
    return str(job.pages)
