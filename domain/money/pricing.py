"""Compute a document's maximum cost before it is sent.

Every page is priced at the most expensive tier that the options can reach, with every surcharge. Option validation
rejects anything that cannot be priced.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from domain.job.options import check_tier, normalize_options
from domain.job.page_ranges import billable_pages
from domain.money.amounts import Millicredits, to_credits
from domain.money.prices import LATEST_PRICES, LOWEST_SHEET_PRICE, Prices

TIERS: Final[Mapping[str, int]] = {tier: int(to_credits(amount)) for tier, amount in LATEST_PRICES.tiers.items()}
"""Credits per page in the provider's newest list. Use `prices_at` for the effective prices."""

DEFAULT_TIER: Final = "cost_effective"
OPTIMIZER_TIER: Final = "cost_effective"
"""The tier at which `cost_optimizer` bills simple pages."""


@dataclass(frozen=True)
class Quote:
    """A document's maximum cost.

    Args:
        tier: the requested tier.
        pages: the maximum number of billable pages.
        page_price: millicredits per page at the most expensive reachable tier.
    """

    tier: str
    pages: int
    page_price: Millicredits

    @property
    def amount(self) -> Millicredits:
        """Millicredits for the whole document."""
        return Millicredits(self.pages * self.page_price)


@dataclass(frozen=True)
class Terms:
    """The prices for one tier and set of options, computed once for a batch of up to 10,000 documents.

    Args:
        page_price: as in `Quote`.
        ranges: the submission's `page_ranges`.
        sheet_price, cells_price: millicredits per spreadsheet sheet, and per 1,000 non-empty cells.
        lowest_page_price, lowest_sheet_price: the least that the provider bills, which is what a saving counts.
        rows_per_page: the rows below its header that a page of a sheet has, if the options split long sheets.
    """

    tier: str
    page_price: Millicredits
    ranges: Mapping[str, Any]
    sheet_price: Millicredits
    cells_price: Millicredits
    lowest_page_price: Millicredits
    lowest_sheet_price: Millicredits
    rows_per_page: int | None = None

    def quote(self, pages: int) -> Quote:
        """Return the maximum cost of a document with `pages` pages."""
        return Quote(self.tier, billable_pages(pages, self.ranges), self.page_price)


def pricing_terms(tier: str, options: Mapping[str, Any], prices: Prices) -> Terms:
    """Return the pricing terms for options that were already validated, possibly by an earlier version.

    Args:
        options: in the format of the provider's create call.
        prices: the prices of the day on which the document is sent.

    Raises:
        RequestRejected: a tier has no price.
    """
    processing = options.get("processing_options") or {}
    tier_prices = _reachable_prices(tier, processing, prices)
    on_every_page = _surcharge_on_every_page(processing, prices)
    surcharge = on_every_page + (prices.forms if processing.get("forms") == "enrich" else 0)
    page_price = Millicredits(max(tier_prices) + surcharge)
    return Terms(
        tier,
        page_price,
        options.get("page_ranges") or {},
        sheet_price=page_price if prices.sheet is None else Millicredits(prices.sheet + surcharge),
        cells_price=page_price if prices.thousand_cells is None else prices.thousand_cells,
        lowest_page_price=Millicredits(min(tier_prices) + on_every_page),
        lowest_sheet_price=LOWEST_SHEET_PRICE if prices.sheet is None else prices.sheet,
        rows_per_page=_rows_per_page(options),
    )


def _rows_per_page(options: Mapping[str, Any]) -> int | None:
    if "max_rows_per_table" not in (options.get("output_options") or {}):
        return None
    # Earlier releases stored this option unchecked.
    normalized = normalize_options(options) or {}
    max_rows: int | None = normalized.get("output_options", {}).get("max_rows_per_table")
    return None if max_rows is None else max(1, max_rows - 1)


def _reachable_prices(tier: str, processing: Mapping[str, Any], prices: Prices) -> list[Millicredits]:
    """The page price of every tier that the options can choose."""
    tiers = {tier, *(rule["parsing_conf"].get("tier") or tier for rule in _auto_rules(processing))}
    if _is_optimized(processing):
        tiers.add(OPTIMIZER_TIER)
    for name in tiers:
        check_tier(name, prices.tiers)
    return [prices.tiers[name] for name in tiers]


def _surcharge_on_every_page(processing: Mapping[str, Any], prices: Prices) -> int:
    return prices.high_confidence if processing.get("confidence_score_effort") == "high" else 0


def has_mixed_prices(options: Mapping[str, Any]) -> bool:
    """Return whether the options let the provider bill individual pages at different prices."""
    processing = options.get("processing_options") or {}
    return bool(_auto_rules(processing)) or _is_optimized(processing) or processing.get("forms") == "enrich"


def costs_tier_price(options: Mapping[str, Any]) -> bool:
    """Return whether every page costs just its tier's price, without a surcharge."""
    processing = options.get("processing_options") or {}
    return not has_mixed_prices(options) and processing.get("confidence_score_effort") != "high"


def _auto_rules(processing: Mapping[str, Any]) -> list[Any]:
    return processing.get("auto_mode_configuration") or []


def _is_optimized(processing: Mapping[str, Any]) -> bool:
    optimizer = processing.get("cost_optimizer")
    return isinstance(optimizer, Mapping) and bool(optimizer.get("enable"))
