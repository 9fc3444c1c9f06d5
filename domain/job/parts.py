"""A part is some of a job's pages: copied, parsed locally or bought. Every result is stored as one or more parts."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from domain.job.columns import JobColumns
from domain.job.coverage import (
    ends_at_its_limit,
    first_absent_page,
    is_spreadsheet,
    needed_pages,
    offer_of,
    remaining_after,
    wanted_pages,
)
from domain.job.documents import ParsedDocument
from domain.job.offers import Offer, Sharing, offer_of_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import JobRow
from domain.job.states import FROM_PROVIDER, Provenance


@dataclass(frozen=True, kw_only=True)
class Part:
    """Pages for a job, and what they mean for it.

    Attributes:
        provenance: that of the pages without their own.
        why: for the job's history.
        remaining: the pages that the job still lacks with this part.
        is_last: the job ends with this part, even if pages remain.
        may_go_on: the document may have further pages, although none remain to ask for.
        is_paged: False for a result that came as one text.
        offer: the part's pages that are the provider's, for other jobs to copy.
        reasons: why each remaining page goes to the provider. The page shows it when it arrives.
        job_columns: further columns to write with the part.
    """

    parsed: ParsedDocument
    provenance: Provenance
    why: str
    remaining: PageSet = EMPTY
    is_last: bool = False
    may_go_on: bool = False
    is_paged: bool = True
    offer: Offer = field(default_factory=Offer)
    reasons: Mapping[int, str] | None = None
    job_columns: JobColumns = field(default_factory=JobColumns)

    @property
    def is_final(self) -> bool:
        """True if the job completes with this part."""
        return self.is_last or not self.remaining


def numbers_of(parsed: ParsedDocument) -> PageSet:
    """The numbers of a result's pages."""
    return PageSet.of(page.page_number for page in parsed.pages)


def undivided_part(
    job: JobRow, parsed: ParsedDocument, provenance: Provenance, *, why: str, parsed_at: datetime, is_paged: bool = True
) -> Part:
    """A result whose page numbers need not be those that the provider gives a range, so that no part can follow."""
    may_go_on = is_paged and ends_at_its_limit(job, len(parsed.pages))
    offer = Offer()
    if provenance in FROM_PROVIDER:
        offer = offer_of_pages(wanted_pages(job), parsed_at, sharing=Sharing.UNDIVIDED)
    return Part(parsed=parsed, provenance=provenance, why=why, may_go_on=may_go_on, is_paged=is_paged, offer=offer)


def last_part(job: JobRow, parsed: ParsedDocument, provenance: Provenance, *, why: str) -> Part:
    """A part with which the job ends. The pages that it lacks are left for a retry."""
    remaining = needed_pages(job) - numbers_of(parsed)
    return Part(parsed=parsed, provenance=provenance, why=why, remaining=remaining, is_last=True)


def provider_part(
    job: JobRow, parsed: ParsedDocument, provenance: Provenance, *, asked: PageSet | None, why: str, parsed_at: datetime
) -> Part:
    """The provider's answer to a request for the `asked` pages, which are None if they are unknown."""
    if job.pages is None or is_spreadsheet(job):
        # After a restore, a job may adopt a result before its own pages are counted.
        return undivided_part(job, parsed, provenance, why=why, parsed_at=parsed_at)
    received = numbers_of(parsed)
    needed = needed_pages(job)
    if received - wanted_pages(job):
        # The provider ignored the selection, or numbered its pages in a way of its own.
        offer = offer_of_pages(wanted_pages(job), parsed_at, sharing=Sharing.UNDIVIDED)
    else:
        absent_from = first_absent_page(job, asked, received)
        absent = EMPTY if absent_from is None else needed - needed.up_to(absent_from - 1)
        offer = replace(offer_of_pages((received & needed) | absent, parsed_at), absent_from=absent_from)
    remaining = remaining_after(job, asked, received)
    return Part(parsed=parsed, provenance=provenance, why=why, remaining=remaining, offer=offer)


def offer_with_part(job: JobRow, part: Part, *, from_provider: PageSet, is_truncated: bool) -> Offer:
    """A job's offer once it has stored a part. `from_provider` are the provider's pages in its result then."""
    earlier = offer_of(job)
    if part.offer.sharing is not Sharing.UNDIVIDED:
        # An empty answer for a blank range looks like the document's end, until a later page disproves that.
        absent = earlier.absent | part.offer.absent
        absent -= absent.up_to(from_provider.last)
        offer = earlier.joined(part.offer).only(from_provider | absent)
        return replace(offer, absent_from=next(iter(absent), None))
    is_only_part = not job.parsed_pages and not is_truncated
    return part.offer if is_only_part else earlier
