"""A part is some of a job's pages: copied, parsed locally or bought. Every result is stored as one or more parts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from domain.job.columns import JobColumns
from domain.job.coverage import (
    ends_at_its_limit,
    first_absent_page,
    is_spreadsheet,
    needed_pages,
    remaining_after,
    wanted_pages,
)
from domain.job.documents import ParsedDocument
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import JobRow
from domain.job.states import Provenance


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
        own: the pages that other jobs may copy.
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
    own: PageSet = EMPTY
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
    job: JobRow, parsed: ParsedDocument, provenance: Provenance, *, why: str, is_paged: bool = True
) -> Part:
    """A result whose page numbers need not be those that the provider gives a range, so that no part can follow."""
    may_go_on = is_paged and ends_at_its_limit(job, len(parsed.pages))
    return Part(parsed=parsed, provenance=provenance, why=why, may_go_on=may_go_on, is_paged=is_paged)


def last_part(job: JobRow, parsed: ParsedDocument, provenance: Provenance, *, why: str) -> Part:
    """A part with which the job ends. The pages that it lacks are left for a retry."""
    remaining = needed_pages(job) - numbers_of(parsed)
    return Part(parsed=parsed, provenance=provenance, why=why, remaining=remaining, is_last=True)


def provider_part(
    job: JobRow, parsed: ParsedDocument, provenance: Provenance, *, asked: PageSet | None, why: str
) -> Part:
    """The provider's answer to a request for the `asked` pages, which are None if they are unknown."""
    if job.pages is None or is_spreadsheet(job):
        # After a restore, a job may adopt a result before its own pages are counted.
        return undivided_part(job, parsed, provenance, why=why)
    received = numbers_of(parsed)
    remaining = remaining_after(job, asked, received)
    # Numbers outside the selection show that the provider ignored it, or numbered its pages from 1.
    has_document_numbers = not received - wanted_pages(job)
    return Part(
        parsed=parsed,
        provenance=provenance,
        why=why,
        remaining=remaining,
        own=received & needed_pages(job) if has_document_numbers else EMPTY,
        job_columns={"absent_from": first_absent_page(job, asked, received) if has_document_numbers else None},
    )
