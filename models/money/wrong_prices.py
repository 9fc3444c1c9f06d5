"""Finds configured prices that explain several open billing discrepancies."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final

from peewee import fn

from domain.money.discrepancies import WrongPrice
from domain.money.pricing import costs_tier_price
from domain.money.settlement import DriftKind
from domain.reach import EVERYTHING, Reach
from models.db.database import reading
from models.jobs.visibility import within
from models.tables import Attempt, Drift, Job

MIN_BILLS: Final = 2
"""A single odd bill says nothing about the price."""
_PRICE_KINDS: Final = (DriftKind.OVER_RESERVATION, DriftKind.OVER_PRICE, DriftKind.UNDER_PRICE, DriftKind.WRONG_TIER)


def find_wrong_prices(reach: Reach = EVERYTHING) -> list[WrongPrice]:
    """Group the open discrepancies in reach that were billed the same unexpected page price, largest group first.

    A later bill at the expected price shows that the price is right, so the discrepancies before it are left out.
    """
    found = []
    with reading():
        for (tier, expected, billed), bills in _bills_by_price(reach).items():
            if len(bills) < MIN_BILLS:
                continue
            oldest = min(bill.at for bill in bills)
            since = _last_billed_as_expected(tier, expected, oldest, reach) or oldest
            drift_ids = [bill.drift_id for bill in bills if bill.at >= since]
            if len(drift_ids) >= MIN_BILLS:
                found.append(WrongPrice(tier, expected, billed, drift_ids))
    return sorted(found, key=lambda price: -len(price.drift_ids))


def by_drift(wrong_prices: Sequence[WrongPrice]) -> dict[int, WrongPrice]:
    """Map the ids of discrepancies to the wrong price that explains them."""
    return {drift_id: price for price in wrong_prices for drift_id in price.drift_ids}


def _bills_by_price(reach: Reach) -> dict[tuple[str, int, int], list[Any]]:
    """Return the open discrepancies by tier, expected page price and billed page price, newest first."""
    columns = (Drift.drift_id, Drift.at, Drift.billed, Attempt.parsed_pages, Attempt.page_price, Job.tier, Job.options)
    query = within(Drift.select(*columns).join(Attempt).join(Job), reach).where(
        Drift.explained_at.is_null(),
        Drift.kind.in_(_PRICE_KINDS),
        Drift.billed > 0,
        Job.parsed_pages.is_null(False),
        Attempt.parsed_pages > 0,
        Attempt.page_price.is_null(False),
    )
    groups = defaultdict(list)
    for bill in query.order_by(Drift.drift_id.desc()).namedtuples():
        page_price, remainder = divmod(bill.billed, bill.parsed_pages)
        if not remainder and page_price != bill.page_price and costs_tier_price(bill.options):
            groups[bill.tier, bill.page_price, page_price].append(bill)
    return groups


def _last_billed_as_expected(tier: str, page_price: int, since: datetime, reach: Reach) -> datetime | None:
    # A cost that an admin entered is not the provider's word, and may only repeat the expected amount.
    entered_by_hand = Drift.select().where(Drift.attempt == Attempt.attempt_id, Drift.explained_by.is_null(False))
    query = within(Attempt.select(Attempt.settled_at).join(Job), reach).where(
        Attempt.settled_at > since,
        Job.tier == tier,
        Attempt.page_price == page_price,
        Attempt.billed > 0,
        Attempt.billed == Attempt.parsed_pages * Attempt.page_price,
        ~Attempt.assumed,
        ~fn.EXISTS(entered_by_hand),
    )
    last = query.order_by(Attempt.settled_at.desc()).first()
    return None if last is None else last.settled_at
