"""The rules of "saved": what the same requests would have cost more if sent straight to the provider.

Where the truth is unknown, they give the lower figure. `docs/spending.md` states them for users.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from hashlib import sha256
from typing import Any, Final, NamedTuple

from domain.job.documents import PageCount
from domain.job.duplicates import effective_options
from domain.job.provider_options import to_provider_options
from domain.money.prices import Prices
from domain.money.pricing import Terms, has_mixed_prices, pricing_terms

PROVIDER_CACHE: Final = timedelta(hours=48)
"""How long the provider serves the same file with the same options for free, according to its docs."""
LONGEST_PARSE: Final = timedelta(hours=1)
"""A job that took longer is taken to have waited for budget, which a direct request would not have done."""


class Saving(NamedTuple):
    """Millicredits, by where the free pages came from."""

    reuse: int = 0
    routing: int = 0

    @property
    def total(self) -> int:
        return self.reuse + self.routing

    def less(self, overpaid: int) -> Saving:
        """Deduct what Parsegate paid and a direct caller would not have. Usually that is for local pages after all."""
        total = max(0, self.total - overpaid)
        reuse = min(self.reuse, total)
        return Saving(reuse, total - reuse)


@dataclass(frozen=True, kw_only=True)
class Request:
    """A submission as the provider would have seen it. Tenant, routing and `split` are no part of it."""

    content_sha256: str
    tier: str
    options: Mapping[str, Any]
    sent_at: datetime

    @cached_property
    def key(self) -> str:
        """Equal for the requests that the provider's cache may take for the same, as 32 hex digits.

        It is not known whether the file's name or an option that is off makes a difference, so here they make none.
        """
        options = _without_empty(effective_options(to_provider_options(self.options)))
        options.pop("disable_cache", None)
        described = json.dumps([self.content_sha256, self.tier, options], sort_keys=True, separators=(",", ":"))
        return sha256(described.encode()).hexdigest()[:32]

    @cached_property
    def disables_cache(self) -> bool:
        return bool(to_provider_options(self.options).get("disable_cache"))

    def cached_until(self, parsed_at: datetime) -> datetime:
        """When the provider would bill the request again. Its cache starts when the parse ends."""
        return max(self.sent_at, min(parsed_at, self.sent_at + LONGEST_PARSE)) + PROVIDER_CACHE


def _without_empty(section: Mapping[str, Any]) -> dict[str, Any]:
    values = {name: _without_empty(value) if isinstance(value, Mapping) else value for name, value in section.items()}
    return {name: value for name, value in values.items() if value}


class PageOrigins(NamedTuple):
    """How many of a result's pages were bought for it, copied from other documents, and kept local by routing."""

    bought: int = 0
    copied: int = 0
    local: int = 0


def has_uncertain_price(request: Request, count: PageCount | None) -> bool:
    """True if only the provider's bill shows what a request costs."""
    return has_mixed_prices(request.options) or bool(count and count.sheets)


def price_of_free_pages(
    request: Request, pages: PageOrigins, count: PageCount | None, prices: Prices, *, last_bill: int | None = None
) -> Saving:
    """The least that the provider would have billed for the copied and the local pages.

    Args:
        count: the document's page count, if it is an estimate.
        last_bill: what the provider billed for the whole request, if it has an uncertain price.

    Raises:
        RequestRejected: a tier has no price.
    """
    is_spreadsheet = count is not None and count.sheets > 0
    if last_bill is not None and not pages.bought:
        known = min(last_bill, highest_price(request, pages.copied + pages.local, count, prices))
        if not pages.local:
            return Saving(reuse=known)
        if is_spreadsheet:
            return Saving(routing=known)  # It is local as a whole.
    terms = pricing_terms(request.tier, request.options, prices)
    # The local parser breaks an estimated document into pages in its own way.
    local = pages.local if count is None else min(pages.local, count.pages)
    return Saving(lowest_price(pages.copied, count, terms), lowest_price(local, count, terms))


def lowest_price(pages: float, count: PageCount | None, terms: Terms) -> int:
    """The least that the provider bills for some of a document's pages. A sample may give a fraction of a page."""
    if count is None or not count.sheets:
        return round(pages * terms.lowest_page_price)
    # An empty sheet is free, and has no block of cells. The cells themselves are left out, as their count may be high.
    cell_blocks = count.pages - count.sheets
    filled_sheets = min(count.sheets, cell_blocks or count.sheets)
    return round(min(pages, filled_sheets) * terms.lowest_sheet_price)


def highest_price(request: Request, pages: int, count: PageCount | None, prices: Prices) -> int:
    """The most that the provider should bill for some pages. Raises `RequestRejected` if a tier has no price."""
    terms = pricing_terms(request.tier, request.options, prices)
    if pages and count is not None and count.sheets:
        return count.sheets * terms.sheet_price + (count.pages - count.sheets) * terms.cells_price
    return pages * terms.page_price
