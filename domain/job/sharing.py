"""Which pages of another job with the same work key a job may take. `docs/spending.md` lists the exceptions."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from domain.job.coverage import is_spreadsheet, needed_pages, offer_of, requested_pages_of, wanted_pages
from domain.job.offers import Offer, Parse, Sharing
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import KnownPages
from domain.job.rows import AttemptRow, JobRow
from domain.job.spanning_options import spanning_option

FAULTS_SHARED_FOR: Final = timedelta(hours=48)
"""How long a failed page or a result with missing files is copied, so that a passing fault does not become permanent.

Until then, the provider's cache would answer a new request with the same fault.
"""
SEARCH_ABANDONED_FOR: Final = timedelta(hours=48)
"""How long a job looks at the provider for results that were paid for, but never stored."""


@dataclass(frozen=True)
class Freshness:
    """Decides which stored pages are still good.

    Attributes:
        reuse_seconds: the highest age of a page; None for no limit.
        retirements: the pages that jobs with `disable_cache` have asked to have parsed again, and when.
    """

    now: datetime
    reuse_seconds: int | None = None
    retirements: Sequence[Parse] = ()

    def usable_pages(self, offer: Offer) -> PageSet:
        """The pages of an offer that a new job may get."""
        usable = EMPTY
        for parse in offer.parses:
            usable |= self._usable(offer, parse)
        return usable

    def _usable(self, offer: Offer, parse: Parse) -> PageSet:
        age = self.now - parse.at
        if self.reuse_seconds is not None and age.total_seconds() > self.reuse_seconds:
            return EMPTY
        pages = parse.pages
        if age > FAULTS_SHARED_FOR:
            pages = EMPTY if offer.lacks_files else pages - offer.failed
        return pages - self.retired_since(parse.at)

    def retired_since(self, parsed_at: datetime) -> PageSet:
        """The pages whose parse at this time has been retired."""
        retired = EMPTY
        for retirement in self.retirements:
            if parsed_at <= retirement.at:
                retired |= retirement.pages
        return retired


def abandoned_since(now: datetime, reuse_seconds: int | None) -> datetime:
    """The earliest time of an abandoned or orphaned provider job that another document may take over."""
    period_s = SEARCH_ABANDONED_FOR.total_seconds()
    return now - timedelta(seconds=period_s if reuse_seconds is None else min(period_s, reuse_seconds))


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


def known_pages(job: JobRow, other: JobRow, open_attempt: AttemptRow | None, freshness: Freshness) -> list[KnownPages]:
    """What `other` has for `job`, parse by parse. `open_attempt` is `other`'s, if its result is worth waiting for."""
    if not can_share(job, other):
        return []
    known = _stored_pages(job, other, freshness)
    if open_attempt is not None:
        being_bought = requested_pages_of(open_attempt) or needed_pages(other)
        known.append(KnownPages(job_id=other.job_id, being_bought=being_bought))
    return known


def _stored_pages(job: JobRow, other: JobRow, freshness: Freshness) -> list[KnownPages]:
    offer = offer_of(other)
    if offer.is_lost or (offer.sharing is not Sharing.ANY_SELECTION and not has_same_selection(job, other)):
        return []
    usable = freshness.usable_pages(offer)
    if offer.sharing is Sharing.UNDIVIDED:
        if job.parsed_pages or usable != offer.pages:
            return []
        everything = KnownPages(job_id=other.job_id, stored=wanted_pages(job), parsed_at=offer.parses[0].at)
        return [replace(everything, is_divisible=False)]

    if not job.parsed_pages and not needed_pages(job) - offer.absent:
        usable -= offer.absent  # The job selects no page that exists, which the provider reports as an error.
    failed = failures_to_share(job, other, offer.failed)
    return [
        KnownPages(job_id=other.job_id, stored=pages - offer.failed, failed=pages & failed, parsed_at=parsed_at)
        for pages, parsed_at in offer.only(usable).parses
    ]


def failures_to_share(job: JobRow, other: JobRow, failed: PageSet) -> PageSet:
    """Those of the pages that `failed` for `other` that `job` takes as they are.

    A retry, or a selection of the pages that failed, is a request to parse them again.
    """
    return failed - PageSet.of(job.failed_pages or ()) if has_same_selection(job, other) else EMPTY
