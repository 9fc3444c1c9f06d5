"""Prices a request in the steps that a worker takes."""

from collections.abc import Mapping
from typing import Any

from domain.job.options import check_options
from domain.money.prices import LATEST_PRICES, Prices
from domain.money.pricing import Quote, pricing_terms


def price(pages: int, tier: str, options: Mapping[str, Any], prices: Prices = LATEST_PRICES) -> Quote:
    """Validate the options and return a document's maximum cost. Raise `RequestRejected` if they are invalid."""
    check_options(tier, options, prices.tiers)
    return pricing_terms(tier, options, prices).quote(pages)
