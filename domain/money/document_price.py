"""The price of a document before it is submitted, as quotes and the early budget check need it."""

from typing import NamedTuple

from domain.job.documents import PageCount
from domain.job.local_kinds import LOCAL_KINDS
from domain.money.amounts import Millicredits
from domain.money.page_limits import PagePlan, plan_pages, without_free_pages
from domain.money.pricing import Terms


class DocumentPrice(NamedTuple):
    """The plan for a document's paid pages, and how many of its selected pages are free."""

    plan: PagePlan
    local_pages: int
    reused_pages: int

    @property
    def minimum(self) -> Millicredits:
        """The least that the budgets must have left for the document to start."""
        return self.plan.amount(self.plan.minimum)

    @property
    def is_free(self) -> bool:
        """True if no page goes to the provider, so that no budget applies."""
        return not self.plan.wanted


def price_document(count: PageCount, terms: Terms, *, local: int, reused: int) -> DocumentPrice:
    """Price a document of which routing would keep `local` pages, and other jobs have paid for `reused` pages.

    Raises:
        RequestRejected: the count is exact and the request selects no pages.
    """
    whole = plan_pages(count, terms)
    if count.kind in LOCAL_KINDS:
        local = whole.wanted
    local_pages = min(local, whole.wanted)
    reused_pages = min(reused, whole.wanted - local_pages)
    return DocumentPrice(without_free_pages(whole, local=local, reused=reused), local_pages, reused_pages)
