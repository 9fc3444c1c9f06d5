"""A job's summary, shared by the job list and the job page."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.job.coverage import shows_result
from domain.job.states import JobState
from domain.result.completeness import Completeness
from gateway.dashboard.money import Amount, Formatter
from models.tables import Job
from models.trial.open_data import is_simulated

JOBS_PATH: Final = "/dashboard/jobs"


@dataclass(frozen=True)
class JobView:
    """A job formatted for display. `message` says why it is waiting or why it failed."""

    job_id: UUID
    filename: str
    tenant: str
    state: JobState
    provenance: str | None
    tier: str
    pages: str
    cost: Amount
    submitted_at: str
    message: str | None
    warnings: Sequence[str]
    lacks_pages: bool
    is_simulated: bool

    @classmethod
    def from_job(cls, job: Job, formatter: Formatter, completeness: Completeness) -> JobView:
        parsed = job.parsed_pages if shows_result(job) else None
        page_count, is_estimate = job.pages if parsed is None else parsed, parsed is None and job.pages_guessed
        pages = "" if page_count is None else f"at most {page_count}" if is_estimate else str(page_count)
        if parsed is not None and job.remaining_pages and job.pages and not job.pages_guessed:
            pages = f"{parsed} of {job.pages}"
        return cls(
            job.job_id,
            job.replaced_filename or job.document.filename,
            job.tenant,
            JobState(job.state),
            job.provenance if shows_result(job) else None,
            job.tier,
            pages,
            formatter.priced_for(job).amount(job.cost),
            formatter.time(job.created_at),
            job.message,
            completeness["warnings"],
            bool(completeness["truncated"] or completeness["failed_pages"]),
            is_simulated(job),
        )
