"""Settlement amounts and billing discrepancies."""

import pytest

from domain.money.amounts import Millicredits
from domain.money.prices import LATEST_PRICES
from domain.money.settlement import Bill, DriftKind, decide_settlement

TIERS = LATEST_PRICES.tiers.values()
RESERVED, PAGE = Millicredits(30_000), Millicredits(10_000)


def bill(told: int | None, pages: int | None = 3, *, cached: bool = False, price_varies: bool = False) -> Bill:
    return Bill(None if told is None else Millicredits(told), cached, pages, price_varies)


@pytest.mark.parametrize(
    ("said", "amount", "assumed", "drift"),
    [
        (bill(30_000), 30_000, False, None),
        (bill(20_000, 2), 20_000, False, None),
        (bill(9_000), 9_000, False, DriftKind.WRONG_TIER),
        (bill(3_000), 3_000, False, DriftKind.WRONG_TIER),
        (bill(29_000), 29_000, False, DriftKind.UNDER_PRICE),
        (bill(30_000, 2), 30_000, False, DriftKind.OVER_PRICE),
        (bill(31_000), 31_000, False, DriftKind.OVER_RESERVATION),
        (bill(135_000), 135_000, False, DriftKind.OVER_RESERVATION),
        (bill(0), 30_000, True, DriftKind.UNEXPLAINED_ZERO),
        (bill(0, cached=True), 0, False, None),
        (bill(0, None), 0, False, None),
        (bill(0, 0), 0, False, None),
        (bill(12_000, price_varies=True), 12_000, False, None),
    ],
)
def test_bill_determines_settled_amount_and_drift(
    said: Bill, amount: int, assumed: bool, drift: DriftKind | None
) -> None:
    settled = decide_settlement(said, reserved=RESERVED, page_price=PAGE, overdue=False, tier_prices=TIERS)
    assert settled is not None
    assert (settled.amount, settled.assumed, settled.drift) == (amount, assumed, drift)


def test_wrong_tier_is_detected_with_the_jobs_own_prices() -> None:
    """With custom prices, 9 credits for 3 pages match another tier at 3 credits a page, but no tier at 4."""
    wrong, odd = (
        decide_settlement(
            bill(9_000), reserved=RESERVED, page_price=PAGE, overdue=False, tier_prices=[Millicredits(amount), PAGE]
        )
        for amount in (3_000, 4_000)
    )
    assert wrong is not None
    assert odd is not None
    assert (wrong.drift, odd.drift) == (DriftKind.WRONG_TIER, DriftKind.UNDER_PRICE)


def test_unreported_bill_is_awaited_then_assumed() -> None:
    assert decide_settlement(bill(None), reserved=RESERVED, page_price=PAGE, overdue=False, tier_prices=TIERS) is None
    settled = decide_settlement(bill(None), reserved=RESERVED, page_price=PAGE, overdue=True, tier_prices=TIERS)
    assert settled is not None
    assert (settled.amount, settled.assumed, settled.drift) == (RESERVED, True, DriftKind.NEVER_REPORTED)
