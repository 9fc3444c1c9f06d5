"""Which pages a job still needs, and how a newly parsed part joins the pages that it has."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.job.page_sets import PageSet
from domain.job.rows import AttemptRow, JobRow
from domain.job.states import FINAL, JobState, Provenance
from domain.settings import Routing

DEFAULT_FAILURE_RATIO: Final = 0.05
"""The share of pages that may fail before the provider fails a job."""


def is_spreadsheet(job: JobRow) -> bool:
    """True if a job is priced by sheets and cells. A page limit cannot cap its bill, so it never runs in ranges."""
    return bool(job.page_count and job.page_count.get("sheets"))


def runs_in_ranges(job: JobRow) -> bool:
    """True if each of a job's attempts names its pages, instead of sending the request's own `page_ranges`."""
    return job.remaining_pages is not None or (job.split and not is_spreadsheet(job))


def awaits_routing(job: JobRow) -> bool:
    """True if it is still open which of a job's pages are parsed locally."""
    is_new = job.state == JobState.RECEIVED and job.turn is None
    return is_new and job.routing == Routing.AUTO and job.remaining_pages is None and job.unrouted_reason is None


def has_readable_result(job: JobRow) -> bool:
    """True if a job has completed, is split and has some pages, or has ended after it paid for some."""
    has_part = job.parsed_pages if job.split else job.paid_pages and job.state in FINAL
    return job.state == JobState.COMPLETED or bool(has_part)


def shows_result(job: JobRow) -> bool:
    """False while a job has only pages that routing set aside: its result columns describe nothing to report yet."""
    return has_readable_result(job) or bool(job.paid_pages)


def needed_pages(job: JobRow) -> PageSet:
    """The pages that a job has yet to parse. If its page count is an estimate, they may not all exist."""
    if job.remaining_pages is not None:
        return PageSet.parse(job.remaining_pages)
    selected = PageSet.selected_by(job.options)
    return selected if job.pages_guessed or job.pages is None else selected.first(job.pages)


def retryable_pages(job: JobRow) -> PageSet:
    """The pages that a retry would add to a job's stored result: those that failed or were never reached."""
    if is_spreadsheet(job) or (job.pages_guessed and job.provenance == Provenance.MOCK):
        return PageSet()  # The local parser numbers such a document's pages in its own way.
    return PageSet.parse(job.remaining_pages) | PageSet.of(job.failed_pages or ())


def requested_pages_of(job: JobRow, attempt: AttemptRow) -> PageSet | None:
    """The pages that an attempt asked the provider for. None if its page limit is unknown, as after a restore."""
    if attempt.target_pages is not None:
        return PageSet.parse(attempt.target_pages)
    if attempt.page_limit is None and runs_in_ranges(job):
        return None
    selected = PageSet.selected_by(job.options)
    limit = attempt.page_limit or job.pages
    return selected if limit is None else selected.first(limit)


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


def document_numbers(attempt: AttemptRow, pages: Sequence[ParsedPage]) -> dict[int, int]:
    """Each page's number in the document if the provider numbered a range from 1, which its docs do not rule out."""
    asked, numbers = PageSet.parse(attempt.target_pages), [page.page_number for page in pages]
    is_from_one = numbers == [*range(1, len(numbers) + 1)] and len(numbers) <= len(asked)
    return dict(zip(numbers, asked, strict=False)) if is_from_one and PageSet.of(numbers) - asked else {}


def remaining_after(job: JobRow, asked: PageSet | None, received: PageSet) -> PageSet:
    """The pages that a job needs after a part. A page that was asked for is never asked for again."""
    remaining = needed_pages(job) - received
    if asked is None:
        return remaining
    if job.pages_guessed and received.last != asked.last:
        # The document ended before the limit, or the provider did not apply it.
        remaining = remaining.up_to((received or asked).last)
    return remaining - asked


def join_pages(
    stored: Sequence[ParsedPage], new: Sequence[ParsedPage], needed: PageSet
) -> tuple[tuple[ParsedPage, ...], PageSet]:
    """All pages in order, each once, and which of them are new. A failed page never replaces a readable one."""
    pages, taken = {page.page_number: page for page in stored}, []
    for page in new:
        old = pages.get(page.page_number)
        if old is None or (page.page_number in needed and (page.success or not old.success)):
            pages[page.page_number] = replace(page, reason=page.reason or (old.reason if old else None))
            taken.append(page.page_number)
    return tuple(pages[number] for number in sorted(pages)), PageSet.of(taken)


def provenance_of(pages: Sequence[ParsedPage], default: Provenance) -> Provenance:
    """The provenance that all pages share, or `mixed`. `default` is that of pages without their own."""
    kinds = {page.provenance or default for page in pages} or {default}
    return kinds.pop() if len(kinds) == 1 else Provenance.MIXED


def pages_from(pages: Sequence[ParsedPage], default: Provenance, *kinds: Provenance) -> PageSet:
    """The pages whose provenance is one of `kinds`."""
    return PageSet.of(page.page_number for page in pages if (page.provenance or default) in kinds)
