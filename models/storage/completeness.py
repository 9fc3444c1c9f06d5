"""Reading what the results of jobs lack: truncation, failed pages and parts that could not be fetched."""

from collections.abc import Mapping, Sequence
from uuid import UUID

from domain.job.coverage import has_readable_result, is_word_or_slides, remaining_pages
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from domain.result.completeness import Completeness, completeness
from domain.result.encoding_advice import with_current_advice
from domain.result.page_warnings import picture_slides_warning
from domain.result.provider_encoding import PROVIDER_ENCODING_WARNING, has_encoding_of_provider
from models.db.database import reading
from models.jobs.unresolved import find_replaced
from models.tables import Job, Result


def completeness_of(job: Job) -> Completeness:
    """A job's `truncated`, `failed_pages` and `warnings`. May query the database, so keep it off the event loop."""
    return completeness_by_job([job])[job.job_id]


def completeness_by_job(jobs: Sequence[Job]) -> Mapping[UUID, Completeness]:
    """`completeness_of` for many jobs, with at most two queries."""
    # Before migration 0029, failed pages were only counted, on the result's row.
    older = [job.job_id for job in jobs if job.state == JobState.COMPLETED and job.failed_pages is None]
    counts: dict[UUID, int] = {}
    if older:
        rows = Result.select(Result.job, Result.failed_pages).where(Result.job.in_(older), Result.failed_pages > 0)
        with reading():
            counts = {row.job_id: row.failed_pages for row in rows}
    replaced = find_replaced(jobs)
    return {
        job.job_id: _completeness(job, counts.get(job.job_id, 0), is_replaced=job.job_id in replaced) for job in jobs
    }


def _completeness(job: Job, failed_count: int, *, is_replaced: bool) -> Completeness:
    if not has_readable_result(job):
        return completeness(truncated=False, parsed_pages=None, failed_pages=0)
    failed_pages = job.failed_pages or failed_count
    warnings = with_current_advice(job.warnings)
    if job.failed_pages and _failed_locally(job) and is_word_or_slides(job):
        # Releases up to 0.15 stored a slide with only pictures as failed. No other page of such a file can fail.
        warnings.append(picture_slides_warning(job.failed_pages))
        failed_pages = 0
    if has_encoding_of_provider(job):
        warnings.append(PROVIDER_ENCODING_WARNING)
    return completeness(
        truncated=job.truncated,
        parsed_pages=job.parsed_pages,
        failed_pages=failed_pages,
        stored_warnings=warnings,
        remaining=remaining_pages(job),
        failed_locally=_failed_locally(job),
        is_replaced=is_replaced,
    )


def _failed_locally(job: Job) -> bool:
    if job.provenance == Provenance.STAND_IN:
        return True
    return bool(job.failed_pages) and not PageSet.of(job.failed_pages or ()) - PageSet.parse(job.fallback_pages)
