"""A job's summary, shared by the job list and the job page."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.job.completeness import Completeness
from domain.job.states import JobState
from gateway.dashboard.money import Amount, Formatter
from models.tables import Job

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

    @classmethod
    def from_job(cls, job: Job, formatter: Formatter, completeness: Completeness) -> JobView:
        page_count = job.parsed_pages if job.parsed_pages is not None else job.pages
        is_estimate = job.parsed_pages is None and job.pages_guessed
        return cls(
            job.job_id,
            job.document.filename,
            job.tenant,
            JobState(job.state),
            job.provenance,
            job.tier,
            "" if page_count is None else f"at most {page_count}" if is_estimate else str(page_count),
            formatter.amount(job.cost),
            formatter.time(job.created_at),
            job.message,
            completeness["warnings"],
        )
