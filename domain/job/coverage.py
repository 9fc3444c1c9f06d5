"""Which pages a job still needs, and how a newly parsed part joins the pages that it has."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from uuid import UUID

from domain.job.documents import ParsedPage
from domain.job.local_kinds import has_local_kind
from domain.job.offers import Offer, decode_offer
from domain.job.page_ranges import requested_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import AttemptRow, JobRow
from domain.job.states import FINAL, JobState, Provenance
from domain.settings import Routing


@dataclass(frozen=True)
class Coverage:
    """The pages that a job wants, and those that it is done with.

    `wanted` is open-ended while the page count is an estimate. A page is done once it was asked for, even if it failed
    or does not exist.
    """

    wanted: PageSet
    done: PageSet = EMPTY

    @property
    def missing(self) -> PageSet:
        """The pages that the job has yet to get."""
        return self.wanted - self.done


def coverage_of(job: JobRow) -> Coverage:
    """A job's coverage."""
    return Coverage(wanted_pages(job), PageSet.parse(job.done_pages))


def inherited_pages(job: JobRow) -> PageSet | None:
    """The pages that a retry or redo keeps from its document's earlier result. None once it has taken that over."""
    return None if job.inherited_pages is None else PageSet.parse(job.inherited_pages)


def offer_of(job: JobRow) -> Offer:
    """What a job's stored result has for other jobs."""
    return decode_offer(job.offer)


def sources_of(job: JobRow) -> list[UUID]:
    """The jobs that a job copied pages from. A copy of no pages, or from before migration 0051, names only one."""
    if job.copied_from is not None:
        return [UUID(job_id) for job_id in job.copied_from]
    return [] if job.reused_from is None else [job.reused_from]


def wanted_pages(job: JobRow) -> PageSet:
    """The pages that a job's request selects. If its page count is an estimate, they may not all exist."""
    selected = PageSet.selected_by(job.options)
    if job.pages_guessed or job.pages is None:
        return selected
    return selected.first(job.pages)


def needed_pages(job: JobRow) -> PageSet:
    """The missing pages of a job's coverage."""
    return coverage_of(job).missing


def remaining_pages(job: JobRow) -> PageSet:
    """The pages that a job's result lacks, as users are told. Empty until the job has or inherits a result."""
    inherited = inherited_pages(job)
    if inherited is not None:
        return needed_pages(job) - inherited
    return EMPTY if job.parsed_path is None else needed_pages(job)


def is_spreadsheet(job: JobRow) -> bool:
    """True if a job is priced by sheets and cells. A page limit cannot cap its bill, so it never runs in ranges."""
    return bool(job.page_count and job.page_count.get("sheets"))


def is_word_or_slides(job: JobRow) -> bool:
    """Whether counting found such content. A spreadsheet is not enough, because a text can count as one by its name."""
    is_office = job.page_count is not None and job.page_count.get("kind") == "office"
    return is_office and not is_spreadsheet(job)


def is_uncounted(job: JobRow) -> bool:
    """True if a job's file has fixed pages, as a PDF or an image does, but their number was guessed from its size."""
    return job.pages_guessed and job.page_count is not None and job.page_count.get("kind") in {"pdf", "image"}


def is_split(job: JobRow) -> bool:
    """True if a job buys as many pages as the budget allows, and the rest later."""
    return job.split and not is_spreadsheet(job)


def awaits_routing(job: JobRow) -> bool:
    """True if it is still open which of a job's pages are parsed locally."""
    if has_local_kind(job):
        return False
    is_new = job.state == JobState.RECEIVED and job.queue_rank is None and job.parsed_path is None
    return is_new and job.routing is Routing.AUTO and job.unrouted_reason is None and inherited_pages(job) is None


def awaits_first_pages(job: JobRow) -> bool:
    """True if a job has yet to parse its easy pages, or to take over those of an earlier job."""
    return awaits_routing(job) or (job.state not in FINAL and inherited_pages(job) is not None)


def has_readable_result(job: JobRow) -> bool:
    """True if a job has completed, is split and has some pages, or has ended after it paid for some."""
    has_part = job.parsed_pages if job.split else job.paid_pages and job.state in FINAL
    return job.state == JobState.COMPLETED or bool(has_part)


def shows_result(job: JobRow) -> bool:
    """False while a job has only pages that routing set aside: its result columns describe nothing to report yet."""
    return has_readable_result(job) or bool(job.paid_pages)


def retryable_pages(job: JobRow) -> PageSet:
    """The pages that a retry would add to a job's stored result: those that failed or were never reached."""
    if is_spreadsheet(job) or (job.pages_guessed and job.provenance == Provenance.STAND_IN):
        return PageSet()  # The local parser numbers such a document's pages in its own way.
    return remaining_pages(job) | PageSet.of(job.failed_pages or ())


def requested_pages_of(attempt: AttemptRow) -> PageSet | None:
    """The pages that an attempt asked the provider for. None if they are unknown, as after a restore."""
    return PageSet.parse(attempt.target_pages) or None


def document_numbers(asked: PageSet, pages: Sequence[ParsedPage]) -> dict[int, int]:
    """Each page's number in the document if the provider numbered them from 1, which its docs do not rule out."""
    numbers = [page.page_number for page in pages]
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


def first_absent_page(job: JobRow, asked: PageSet | None, received: PageSet) -> int | None:
    """The first page that an estimated document does not have, if the answer to a request for `asked` shows that."""
    if not job.pages_guessed or asked is None or received.last == asked.last:
        return None
    return next(iter(asked - asked.up_to(received.last)), received.last + 1)


def ends_at_its_limit(job: JobRow, parsed_pages: int) -> bool:
    """True if an estimated document's result ends exactly at the page limit that Parsegate chose.

    The provider does not say how many pages it left out, so a document that is exactly as long as its limit is flagged
    too. Pages that the request itself excluded are not missing.
    """
    if job.pages is None or not job.pages_guessed:
        return False
    requested = requested_pages(job.options.get("page_ranges") or {})
    # With more pages than the limit, the provider did not apply it.
    return parsed_pages == job.pages and (requested is None or requested > job.pages)


def join_pages(
    stored: Sequence[ParsedPage], new: Sequence[ParsedPage], needed: PageSet
) -> tuple[tuple[ParsedPage, ...], PageSet]:
    """All pages in order, each once, and which of them are new. A failed page never replaces a readable one."""
    pages = {page.page_number: page for page in stored}
    taken = []
    for page in new:
        old = pages.get(page.page_number)
        if old is None or (page.page_number in needed and (page.success or not old.success)):
            pages[page.page_number] = replace(page, reason=page.reason or (old.reason if old else None))
            taken.append(page.page_number)
    return tuple(pages[number] for number in sorted(pages)), PageSet.of(taken)


def result_provenance(job: JobRow) -> Provenance:
    """The provenance of a job that has a stored result. It is also that of the pages without their own."""
    assert job.provenance is not None, "it is written with the result"
    return job.provenance


def provenance_of(pages: Sequence[ParsedPage], default: Provenance) -> Provenance:
    """The provenance that all pages share, or `mixed`. `default` is that of pages without their own."""
    kinds = {page.provenance or default for page in pages} or {default}
    return kinds.pop() if len(kinds) == 1 else Provenance.MIXED


def pages_from(pages: Sequence[ParsedPage], kinds: Collection[Provenance], *, default: Provenance) -> PageSet:
    """The pages whose provenance is one of `kinds`. `default` is that of pages without their own."""
    return PageSet.of(page.page_number for page in pages if (page.provenance or default) in kinds)
