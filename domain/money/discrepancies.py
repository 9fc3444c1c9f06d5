"""What a billing discrepancy means: the price that was expected, a wrong configured price, and what to do."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from domain.money.amounts import format_credits, format_credits_with_unit, to_credits
from domain.money.prices import Prices
from domain.money.settlement import DriftKind

_ASK_PROVIDER: Final = "ask the provider about this job, and record the answer as the explanation."
_CHECK_PRICE: Final = (
    "The bill counts against the budgets in full. Check the provider's prices. If they have changed, correct "
    f"PARSEGATE_PRICES. If not, {_ASK_PROVIDER}"
)
_FIND_COST: Final = (
    "The reserved amount counts against the budgets until the cost is known. If the provider does not report it, "
    "look the job up on the provider's usage page, and give the actual cost with the explanation."
)
_ADVICE: Final[Mapping[DriftKind, str]] = {
    DriftKind.OVER_RESERVATION: _CHECK_PRICE,
    DriftKind.OVER_PRICE: _CHECK_PRICE,
    DriftKind.UNDER_PRICE: (
        "Only the lower bill counts against the budgets. If the provider has lowered its prices, correct "
        "PARSEGATE_PRICES. If not, check that the result is complete, and record that as the explanation."
    ),
    DriftKind.WRONG_TIER: (
        "The bill matches another tier's price, and counts against the budgets as billed. Check the provider's prices. "
        f"If they have changed, correct PARSEGATE_PRICES. If not, {_ASK_PROVIDER}"
    ),
    DriftKind.UNEXPLAINED_ZERO: _FIND_COST,
    DriftKind.NEVER_REPORTED: _FIND_COST,
    DriftKind.SURPLUS: (
        "The provider ran a job that Parsegate had given up, and its cost counts against the budgets. "
        f"If the document was billed twice, {_ASK_PROVIDER}"
    ),
}


@dataclass(frozen=True)
class ExpectedPrice:
    """What an attempt should have cost, in millicredits.

    Args:
        pages, page_price: None if the parsed pages are unknown, or the file is not priced by the page.
        is_maximum: a lower bill would be right too.
    """

    amount: int
    tier: str
    pages: int | None
    page_price: int | None
    is_maximum: bool

    def difference(self, billed: int | None) -> int | None:
        """Return the bill less this price, or None if the bill is unknown or within a maximum."""
        if billed is None or (self.is_maximum and billed <= self.amount):
            return None
        return billed - self.amount


def expected_price(
    tier: str, *, pages: int | None, page_price: int | None, reserved: int, price_varies: bool
) -> ExpectedPrice:
    """Return the price of the parsed pages. Without their number or price, the reservation is the maximum."""
    if not pages or page_price is None:
        return ExpectedPrice(reserved, tier, pages=None, page_price=None, is_maximum=True)
    return ExpectedPrice(pages * page_price, tier, pages, page_price, is_maximum=price_varies)


@dataclass(frozen=True)
class WrongPrice:
    """A tier's page price that several bills contradict in the same way. Prices are in millicredits."""

    tier: str
    expected: int
    billed: int
    drift_ids: Sequence[int]

    def advice(self, current: Prices) -> str:
        """Say what the bills have in common, and how to correct the price unless that has been done."""
        finding = (
            f"{len(self.drift_ids):,} bills of the {self.tier} tier were {format_credits_with_unit(self.billed)} "
            f"a page instead of {format_credits(self.expected)}."
        )
        if current.tiers.get(self.tier) == self.billed:
            return f"{finding} The configured price has been corrected, so they only need an explanation."
        setting = f"{self.tier}={to_credits(self.billed).normalize():f}"
        return (
            f"{finding} The configured price is probably wrong, and so are quotes and reservations. "
            f"Check the provider's prices, set {setting} in PARSEGATE_PRICES, and restart Parsegate."
        )


def advice_for(kind: DriftKind, wrong_price: WrongPrice | None, current: Prices) -> str:
    """Say what an admin should do about an open discrepancy."""
    return _ADVICE[kind] if wrong_price is None else wrong_price.advice(current)
