"""Which pages of another job with the same work key a job may take. `docs/billing.md` lists the exceptions."""

from __future__ import annotations

from domain.job.coverage import is_spreadsheet, needed_pages, requested_pages_of, wanted_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import KnownPages
from domain.job.rows import AttemptRow, JobRow
from domain.job.spanning_options import spanning_option
from domain.job.states import JobState, Provenance


def has_same_selection(job: JobRow, other: JobRow) -> bool:
    """True if two jobs for the same file ask for the same pages."""
    if PageSet.selected_by(job.options) == PageSet.selected_by(other.options):
        return True
    return wanted_pages(job) == wanted_pages(other)


def can_share(job: JobRow, other: JobRow) -> bool:
    """False if `job` would not get all that it asked for from pages that the provider parsed for `other`."""
    if not is_spreadsheet(job) and not is_spreadsheet(other) and spanning_option(job.options) is None:
        return True
    # The output for a routed job covers only its hard pages.
    lacks_easy_pages = other.local_pages > 0 and job.local_pages == 0
    return has_same_selection(job, other) and not lacks_easy_pages


def is_exact_duplicate(job: JobRow, other: JobRow) -> bool:
    """True if `job` has no pages yet, and can take `other`'s result as it is."""
    is_complete = other.state == JobState.COMPLETED and not other.truncated
    is_from_provider = other.provenance in {Provenance.REAL, Provenance.CACHED, Provenance.MIXED}
    has_local_pages = other.local_pages > 0 or other.fallback_pages is not None
    # Only originals count, so that copying does not extend the reuse period.
    is_original = other.reused_from is None and other.copied_pages == 0
    is_reusable = is_complete and is_from_provider and not has_local_pages and is_original
    return is_reusable and not job.parsed_pages and has_same_selection(job, other)


def known_pages(job: JobRow, other: JobRow, open_attempt: AttemptRow | None) -> KnownPages:
    """What `other` offers to `job`. `open_attempt` is `other`'s, if its result is worth waiting for."""
    if not can_share(job, other):
        return KnownPages(job_id=other.job_id)
    being_bought = EMPTY
    if open_attempt is not None:
        being_bought = requested_pages_of(other, open_attempt) or needed_pages(other)

    own = PageSet.parse(other.own_pages)
    failed = own & PageSet.of(other.failed_pages or ())
    if is_exact_duplicate(job, other):
        # A result that cannot be divided has no own pages, so it is taken with its failed ones.
        return KnownPages(job_id=other.job_id, stored=wanted_pages(job) - failed, failed=failed)
    if other.state != JobState.COMPLETED and not other.partial_bytes:
        return KnownPages(job_id=other.job_id, being_bought=being_bought)  # A retry may have taken its pages over.

    stored = own - failed
    absent = _absent_pages(other)
    if job.parsed_pages or needed_pages(job) - absent:
        stored |= absent  # Otherwise the job selects no page that exists, which the provider reports as an error.
    failed = failures_to_share(job, other, failed)
    return KnownPages(job_id=other.job_id, stored=stored, failed=failed, being_bought=being_bought)


def failures_to_share(job: JobRow, other: JobRow, failed: PageSet) -> PageSet:
    """Those of the pages that `failed` for `other` that `job` takes as they are.

    A retry, or a selection of the pages that failed, is a request to parse them again.
    """
    return failed - PageSet.of(job.failed_pages or ()) if has_same_selection(job, other) else EMPTY


def _absent_pages(job: JobRow) -> PageSet:
    """The pages that a job wanted, and found to be after the document's end."""
    if job.absent_from is None:
        return EMPTY
    wanted = wanted_pages(job)
    return wanted - wanted.up_to(job.absent_from - 1)
