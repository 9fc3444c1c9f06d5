"""Decide an attempt's settlement amount from the provider's bill, and detect billing discrepancies."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum

from domain.money.amounts import ZERO, Millicredits


class DriftKind(StrEnum):
    """The kind of billing discrepancy."""

    OVER_RESERVATION = "over_reservation"
    OVER_PRICE = "over_price"
    UNDER_PRICE = "under_price"
    WRONG_TIER = "wrong_tier"
    UNEXPLAINED_ZERO = "unexplained_zero"
    NEVER_REPORTED = "never_told"
    SURPLUS = "surplus"


@dataclass(frozen=True)
class Bill:
    """The provider's report of an attempt's cost.

    Args:
        reported: millicredits, or None if not reported yet.
        cached: the result came from the provider's cache, which is free.
        parsed_pages: None if unknown or if there is no result.
        price_varies: individual pages may be billed at different tiers (auto mode).
        failed_before_parsing: the job failed before any page was parsed, for example on a password.
        completed: the provider's job completed, even if its result was never read.
        cache_inferred: the provider did not say that the result was cached.
        found_no_content: the job failed because its pages are blank.
    """

    reported: Millicredits | None
    cached: bool = False
    parsed_pages: int | None = None
    price_varies: bool = False
    failed_before_parsing: bool = False
    completed: bool = False
    cache_inferred: bool = False
    found_no_content: bool = False

    @property
    def has_pages(self) -> bool:
        """True if the provider parsed pages, as far as is known."""
        return self.completed if self.parsed_pages is None else self.parsed_pages > 0

    @property
    def explains_zero(self) -> bool:
        """True if there is a reason for a cost of 0, even one that may turn out wrong."""
        return self.cached or self.found_no_content

    @property
    def is_certainly_free(self) -> bool:
        """False if a reported 0 may only mean that the provider's billing has not caught up."""
        return self.failed_before_parsing or (self.cached and not self.cache_inferred)


@dataclass(frozen=True)
class Settlement:
    """How to settle an attempt.

    Args:
        assumed: the bill is missing or implausible, so `amount` is the reservation, or 0 if no page was parsed.
        drift: the billing discrepancy, if any.
    """

    amount: Millicredits
    assumed: bool
    drift: DriftKind | None


def reserved_for_own_pages(reserved: int, page_limit: int | None, page_price: int | None) -> Millicredits:
    """The part of an attempt's reservation that is for its own pages. The rest covers the job's later ranges."""
    if page_limit and page_price:
        return Millicredits(min(reserved, page_limit * page_price))
    return Millicredits(reserved)


def decide_settlement(
    bill: Bill,
    *,
    reserved: Millicredits,
    page_price: Millicredits | None,
    overdue: bool,
    tier_prices: Collection[int],
) -> Settlement | None:
    """Return an attempt's settlement, or None to keep waiting for the provider's bill.

    A zero bill for uncached, parsed pages is implausible and is settled at the reserved amount until explained. A bill
    above the reservation is owed, so it is settled in full and reported as a drift.

    Args:
        page_price: millicredits per page when the attempt was priced; None if unknown.
        overdue: the wait for the provider's bill has expired.
        tier_prices: each tier's possible millicredits per page at that time.
    """
    if bill.reported is None:
        amount = ZERO if bill.failed_before_parsing else reserved
        return Settlement(amount, assumed=True, drift=DriftKind.NEVER_REPORTED) if overdue else None
    if bill.reported == ZERO and bill.has_pages and not bill.cached and reserved:
        return Settlement(reserved, assumed=True, drift=DriftKind.UNEXPLAINED_ZERO)
    return Settlement(
        bill.reported, assumed=False, drift=_classify_drift(bill, bill.reported, reserved, page_price, tier_prices)
    )


def _classify_drift(
    bill: Bill,
    reported: Millicredits,
    reserved: Millicredits,
    page_price: Millicredits | None,
    tier_prices: Collection[int],
) -> DriftKind | None:
    if reported > reserved:
        return DriftKind.OVER_RESERVATION
    if bill.cached or bill.price_varies or not bill.parsed_pages or page_price is None:
        return None
    expected = bill.parsed_pages * page_price
    if reported == expected:
        return None
    if any(reported == bill.parsed_pages * amount for amount in tier_prices):
        return DriftKind.WRONG_TIER
    return DriftKind.OVER_PRICE if reported > expected else DriftKind.UNDER_PRICE
