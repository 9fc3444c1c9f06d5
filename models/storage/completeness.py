"""Reading what the results of jobs lack: truncation, failed pages and parts that could not be fetched."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from uuid import UUID

from domain.job.coverage import has_readable_result, remaining_pages
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from domain.result.completeness import Completeness, completeness
from models.db.database import reading
from models.tables import Job, Result


def completeness_of(job: Job) -> Completeness:
    """A job's `truncated`, `failed_pages` and `warnings`. May query the database, so keep it off the event loop."""
    return completeness_by_job([job])[job.job_id]


def completeness_by_job(jobs: Sequence[Job]) -> Mapping[UUID, Completeness]:
    """`completeness_of` for many jobs, with at most one query."""
    # Before migration 0029, failed pages were only counted, on the result's row.
    older = [job.job_id for job in jobs if job.state == JobState.COMPLETED and job.failed_pages is None]
    counts: dict[UUID, int] = {}
    if older:
        rows = Result.select(Result.job, Result.failed_pages).where(Result.job.in_(older), Result.failed_pages > 0)
        with reading():
            counts = {row.job_id: row.failed_pages for row in rows}
    return {
        job.job_id: completeness(
            truncated=job.truncated,
            parsed_pages=job.parsed_pages,
            failed_pages=job.failed_pages or counts.get(job.job_id, 0),
            stored_warnings=job.warnings or (),
            remaining=remaining_pages(job),
            failed_locally=_failed_locally(job),
        )
        if has_readable_result(job)
        else completeness(truncated=False, parsed_pages=None, failed_pages=0)
        for job in jobs
    }


def _failed_locally(job: Job) -> bool:
    if job.provenance == Provenance.STAND_IN:
        return True
    return bool(job.failed_pages) and not PageSet.of(job.failed_pages or ()) - PageSet.parse(job.fallback_pages)
