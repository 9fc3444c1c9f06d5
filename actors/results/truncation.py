"""Decides whether the page limit may have cut a result short."""

from __future__ import annotations

from domain.job.page_ranges import requested_pages
from models.jobs import records
from models.tables import Attempt, Job


def is_truncated(job: Job, parsed_pages: int) -> bool:
    """True if a result lacks pages that were counted, or ends exactly at a limit that came from an estimate.

    The provider does not say how many pages it left out, so a document that is exactly as long as its limit is flagged
    too. Pages that the request itself excluded are not missing.
    """
    if job.reused_from is not None:
        # A copy was made under its source's limit, not its own.
        return records.get_job(job.reused_from).truncated
    if job.pages is None:
        return False
    if not job.pages_guessed:
        return parsed_pages < job.pages
    requested = requested_pages(job.options.get("page_ranges") or {})
    # With more pages than the limit, the provider did not apply it.
    return parsed_pages == job.pages and (requested is None or requested > job.pages)


def _page_limit(attempt: Attempt) -> int | None:
    """The page limit that an attempt sent to the provider."""
    return attempt.page_limit or records.get_job(attempt.job_id).pages


def is_cut_too_short(job: Job, earlier: Attempt, parsed_pages: int) -> bool:
    """True if an earlier attempt's result ends at a lower page limit than the one that `job` has reserved."""
    return job.pages_guessed and parsed_pages == _page_limit(earlier) and parsed_pages < (job.pages or 0)


def inherited_page_limit(job: Job, earlier: Attempt) -> int | None:
    """The page limit that a job takes over with an earlier attempt's result; None if it keeps its own."""
    return _page_limit(earlier) if job.pages_guessed else None
