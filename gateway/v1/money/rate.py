"""The assumed price of a credit, as responses state it."""

from __future__ import annotations

from typing import Literal

from typing_extensions import TypedDict

from domain.money.prices import CreditRate, Plan
from gateway.http.serializers import json_number


class AssumedRate(TypedDict):
    """The rate behind the dollar amounts. The provider reports only credits, so compare it with your invoice.

    `rate_source` is the plan whose list price it is, or `setting` for `PARSEGATE_USD_PER_CREDIT`. `rate_date` is the
    date of that price list or setting, and null for a setting without a date.
    """

    usd_per_credit: float
    rate_source: Plan | Literal["setting"]
    rate_date: str | None


def rate_fields(rate: CreditRate) -> AssumedRate:
    return {
        "usd_per_credit": json_number(rate.usd_per_credit),
        "rate_source": rate.plan or "setting",
        "rate_date": None if rate.dated is None else rate.dated.isoformat(),
    }
