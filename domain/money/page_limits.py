"""The page limit that a job reserves and sends to the provider: its estimate, plus the headroom the budget allows."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from domain.errors import RequestRejected
from domain.job.coverage import inherited_pages, needed_pages, wanted_pages
from domain.job.documents import CELL_BLOCK, PageCount
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.page_ranges import PROVIDER_MAX_PAGES, billable_pages, requested_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import JobRow
from domain.job.states import FINAL
from domain.money.amounts import ZERO, Millicredits
from domain.money.prices import Prices
from domain.money.pricing import Terms, pricing_terms

MIN_SPLIT_PAGES: Final = 10
"""A split job waits until this many pages fit, unless its budget is too small for that."""


@dataclass(frozen=True)
class PagePlan:
    """The page limits that a job can run with, and their prices. For an exact count, all three limits are equal.

    Args:
        estimated: the pages that the request probably selects. If their price exceeds a budget, the job is rejected.
        minimum: the lowest limit. One page above the estimate, so that a complete result ends below it.
        wanted: the limit with full headroom, or the caller's own.
        price: millicredits for `priced_pages` pages.
        floor: the lowest reservation at any page limit: the price of a whole spreadsheet.
    """

    estimated: int
    minimum: int
    wanted: int
    price: int
    priced_pages: int = 1
    floor: Millicredits = ZERO
    is_estimate: bool = False

    @property
    def estimate(self) -> Millicredits:
        """The expected cost, without headroom."""
        return self.amount(self.estimated)

    def amount(self, pages: int) -> Millicredits:
        """Return the reservation for a limit of `pages` pages."""
        return Millicredits(max(self.floor, -(-pages * self.price // self.priced_pages)))

    def limit_within(self, remaining: int) -> int | None:
        """Return the highest useful limit that `remaining` millicredits cover, or None if it is below the minimum."""
        if self.amount(self.minimum) > remaining:
            return None
        return min(self.wanted, remaining * self.priced_pages // self.price) if self.price else self.wanted


def plan_pages(count: PageCount, terms: Terms) -> PagePlan:
    """Plan a document's page limits from its page count and the request's ranges and prices.

    Raises:
        RequestRejected: the count is exact and the request selects no pages.
    """
    if count.kind in LOCAL_KINDS:
        return PagePlan(1, 1, 1, price=0)
    estimated = billable_pages(count.pages, terms.ranges)
    if not count.guessed:
        if not estimated:
            raise RequestRejected(
                f"The document has none of the selected pages. Its last page is {count.pages}.", reason="no_such_pages"
            )
        return PagePlan(estimated, estimated, estimated, terms.page_price)
    wanted = requested_pages(terms.ranges) or count.pages + count.headroom + _split_pages(count, terms)
    minimum = min(estimated + 1, wanted)
    wanted = max(minimum, min(wanted, PROVIDER_MAX_PAGES))
    if not count.sheets:
        return PagePlan(max(1, estimated), minimum, wanted, terms.page_price, is_estimate=True)
    total = count.sheets * terms.sheet_price + (count.pages - count.sheets) * terms.cells_price
    return PagePlan(max(1, estimated), minimum, wanted, total, count.pages, floor=Millicredits(total), is_estimate=True)


def _split_pages(count: PageCount, terms: Terms) -> int:
    """The most pages that splitting long sheets can add. Only their cells are counted, and each may be a row."""
    if not count.sheets or terms.rows_per_page is None:
        return 0
    max_cells = (count.pages - count.sheets) * CELL_BLOCK
    return max_cells // terms.rows_per_page


def without_free_pages(whole: PagePlan, *, local: int, reused: int) -> PagePlan:
    """The plan for the pages that routing and reuse leave for the provider. There may be none.

    An estimated document is local as a whole or not at all. If it is copied whole, it needs no headroom either.
    """
    if not local and not reused:
        return whole
    is_free = (local and whole.is_estimate) or local + reused >= whole.estimated
    paid = 0 if is_free else whole.wanted - local - reused
    return PagePlan(paid, paid, paid, whole.price)


def plan_range(whole: PagePlan, needed: int, parsed: int = 0, *, split: bool, limit: int | None = None) -> PagePlan:
    """Plan the next range of a document that is billed by the page.

    Args:
        whole: the plan for all of its pages.
        needed: the most pages that the range can have.
        parsed: the pages that it has. Each range of an estimated document may double them.
        limit: the lowest limit of the budgets that apply, in millicredits.
    """
    wanted = min(needed, PROVIDER_MAX_PAGES, max(whole.wanted, parsed) if whole.is_estimate else needed)
    minimum = 1 if whole.is_estimate else wanted
    if split:
        minimum = MIN_SPLIT_PAGES
        if limit is not None and whole.price:
            in_a_window = limit // whole.price
            minimum = max(1, min(minimum, in_a_window, max(2, in_a_window // 4)))
        if not parsed:
            minimum = min(minimum, whole.minimum)
    minimum = min(minimum, wanted)
    return PagePlan(minimum, minimum, wanted, whole.price, is_estimate=whole.is_estimate)


def replan_pages(
    pages: int, page_count: Mapping[str, Any] | None, tier: str, options: Mapping[str, Any], prices: Prices
) -> PagePlan:
    """Rebuild a stored job's plan. Without `page_count`, `pages` is exact or an earlier version's fixed limit.

    Raises:
        RequestRejected: the job can no longer be priced.
    """
    terms = pricing_terms(tier, options, prices)
    if page_count is None:
        return PagePlan(pages, pages, pages, terms.page_price)
    return plan_pages(PageCount(**page_count), terms)


def price_missing_pages(job: JobRow, prices: Prices) -> Millicredits | None:
    """The expected cost of all the pages that a counted job still lacks. Raises as `replan_pages`.

    Returns:
        None if the document is longer than estimated, because nothing then says how long it is.
    """
    whole = replan_pages(job.pages or 1, job.page_count, job.tier, job.options, prices)
    inherited = inherited_pages(job) or EMPTY
    missing = needed_pages(job) - inherited
    expected = whole.estimated
    if job.pages_guessed and missing:
        expected -= job.parsed_pages or len(inherited)
        if expected <= 0:
            return None
    return whole.amount(min(len(missing), expected))


def estimate_of(job: JobRow, prices: Prices) -> Millicredits | None:
    """The price that users are shown for a job. None until it is priced, and while the price of its rest is unknown."""
    if job.estimate is None:
        return None
    if (job.split or job.pages_guessed) and job.state not in FINAL:
        with suppress(RequestRejected):  # Its tier has no price any more.
            return price_missing_pages(job, prices)
    return Millicredits(job.estimate)


def replan_again(job: JobRow, pages: PageSet, prices: Prices, *, tier: str | None = None) -> PagePlan:
    """The plan of a retry or redo of a stored job: for `pages`, or for the whole document if there are none."""
    whole = replan_pages(job.pages or 1, job.page_count, tier or job.tier, job.options, prices)
    if not pages:
        return whole
    count = min(len(pages), whole.wanted)
    return PagePlan(count, count, count, whole.price, is_estimate=whole.is_estimate)


def is_unknown_rest(job: JobRow, pages: PageSet, prices: Prices, *, tier: str) -> bool:
    """True if a retry's `pages` are the rest of a document that is longer than estimated. Raises as `replan_pages`.

    The rest is known if the request limits its pages.
    """
    if not job.pages_guessed:
        return False
    whole = replan_pages(job.pages or 1, job.page_count, tier, job.options, prices)
    is_open_ended = len(pages) > whole.wanted
    return is_open_ended and len(wanted_pages(job) - pages) >= whole.estimated
