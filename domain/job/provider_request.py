"""How a request to the provider names an attempt's pages. Only here does it matter whether they are the whole job.

A request for the whole job carries the caller's own options. The provider then treats it exactly as it would the
caller's request, and its cache can answer it. Any other request names a range.
"""

import math
from collections.abc import Mapping
from typing import Any, Final

from domain.job.coverage import coverage_of, is_split, requested_pages_of, wanted_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import AttemptRow, JobRow

DEFAULT_FAILURE_RATIO: Final = 0.05
"""The share of pages that may fail before the provider fails a job."""


def range_of(job: JobRow, attempt: AttemptRow) -> PageSet | None:
    """The range that an open attempt's request names. None if the request is for the whole job."""
    asked = requested_pages_of(attempt)
    # An estimated document's end is unknown, so its first request stands for all of it.
    has_every_page = job.pages_guessed or asked == wanted_pages(job)
    return None if _may_be_whole(job) and has_every_page else asked


def pages_of_request_without_range(job: JobRow) -> PageSet:
    """The pages that a lost request asked for, if it named no range. Empty if they cannot be known."""
    if job.pages is None or not _may_be_whole(job):
        return EMPTY
    return wanted_pages(job).first(job.pages)


def _may_be_whole(job: JobRow) -> bool:
    return not job.parsed_pages and not coverage_of(job).done and not is_split(job)


def options_for_range(job: JobRow, asked: PageSet) -> Mapping[str, Any]:
    """A job's options for some of its pages.

    The provider applies `allowed_page_failure_ratio` to the pages that it is sent. It is raised so that as many may
    fail as in one request for the whole document.
    """
    options = {**job.options, "page_ranges": {"target_pages": str(asked)}}
    control = options.get("processing_control") or {}
    conditions = control.get("job_failure_conditions") or {}
    ratio = conditions.get("allowed_page_failure_ratio")
    ratio = DEFAULT_FAILURE_RATIO if ratio is None else ratio
    allowed = (job.pages or 0) * ratio - len(PageSet.of(job.failed_pages or ()) - asked)
    if allowed < 1 or allowed <= len(asked) * ratio:
        return options
    scaled = {"allowed_page_failure_ratio": min(1.0, math.ceil(10_000 * allowed / len(asked)) / 10_000)}
    return {**options, "processing_control": {**control, "job_failure_conditions": {**conditions, **scaled}}}
