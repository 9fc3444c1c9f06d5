"""Amounts of money as the dashboard shows them: rounded dollars, beside the exact credits."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from domain.money.amounts import CENT, format_credits_with_unit, format_usd

MAX_DECIMALS_BELOW_A_DOLLAR: Final = 4
"""A page costs a fraction of a cent, so whole cents would hide the cost of a short document."""


@dataclass(frozen=True)
class Amount:
    """An amount in both units. Only the credits are formatted, because the dollars depend on their column."""

    dollars: Decimal
    credits: str

    @classmethod
    def of(cls, usd: Decimal, millicredits: int) -> Amount:
        return cls(usd, format_credits_with_unit(millicredits))

    @property
    def exact_usd(self) -> str:
        return format_usd(self.dollars)

    @property
    def usd(self) -> str:
        """The rounded dollars of an amount that stands alone."""
        return self.rounded(column_decimals([self]))

    def rounded(self, decimals: int) -> str:
        """The dollars with this many decimals. An amount that is too small for them is never shown as zero."""
        step = Decimal(1).scaleb(-decimals)
        rounded = abs(self.dollars).quantize(step)
        sign = "-" if self.dollars < 0 else ""
        if self.dollars and not rounded:
            return f"{sign}<${step:f}"
        return f"{sign}${rounded:,f}"


def column_decimals(amounts: Iterable[Amount | None]) -> int:
    """The number of decimals for a column: two if it reaches a dollar, and more the smaller its largest amount is."""
    present = [amount for amount in amounts if amount is not None]
    largest = max((abs(amount.dollars) for amount in present), default=0)
    if largest >= 1:
        return 2
    exact = max((len(amount.exact_usd.partition(".")[2]) for amount in present), default=2)
    return exact if largest < CENT else min(exact, MAX_DECIMALS_BELOW_A_DOLLAR)
