"""The assumed price of a credit, as responses state it."""

from typing import Literal, Self

from pydantic import Field

from domain.money.prices import CreditRate, Plan
from gateway.http.responses import (
    Number,
    ResponseModel,
)


class AssumedRate(ResponseModel):
    """The rate behind the dollar amounts. The provider reports only credits, so compare it with your invoice.

    `rate_source` is the plan whose list price it is, or `setting` for `PARSEGATE_USD_PER_CREDIT`. `rate_date` is the
    date of that price list or setting, and null for a setting without a date.
    """

    usd_per_credit: Number = Field(
        description="The assumed price of a credit. The provider reports only credits, so check it on your invoice."
    )
    rate_source: Plan | Literal["setting"] = Field(
        description="The plan whose list price is assumed, or `setting` for `PARSEGATE_USD_PER_CREDIT`."
    )
    rate_date: str | None = Field(
        description="The date of that price list or setting. Null for a setting without a date."
    )

    @classmethod
    def from_rate(cls, rate: CreditRate) -> Self:
        return cls(
            usd_per_credit=rate.usd_per_credit,
            rate_source=rate.plan or "setting",
            rate_date=None if rate.dated is None else rate.dated.isoformat(),
        )
