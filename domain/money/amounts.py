"""Money: whole millicredits inside, dollars only where people read them.

1 credit = 1,000 millicredits; 1,000 credits cost 1.25 US dollars (the provider's price page).
"""

from __future__ import annotations

from decimal import ROUND_HALF_UP, Decimal
from typing import NewType

Millicredits = NewType("Millicredits", int)

MILLI = 1000
USD_PER_CREDIT = Decimal("0.00125")
CENT = Decimal("0.01")
ZERO = Millicredits(0)


def from_credits(credits_amount: int | str | Decimal) -> Millicredits:
    """Whole millicredits for an amount in credits. A fraction of a millicredit is rounded up: we never hold too little.

    Raises:
        ValueError: the amount is not a finite number or is negative.
    """
    amount = Decimal(credits_amount)
    if not amount.is_finite() or amount < 0:
        raise ValueError(f"invalid credit amount {credits_amount}; use a finite number of 0 or more")
    return Millicredits(int((amount * MILLI).to_integral_value(rounding="ROUND_CEILING")))


def from_usd(usd: Decimal, usd_per_credit: Decimal = USD_PER_CREDIT) -> Millicredits:
    """Whole millicredits that `usd` dollars buy, rounded down: a limit is never more than was granted."""
    return Millicredits(int((usd / usd_per_credit * MILLI).to_integral_value(rounding="ROUND_FLOOR")))


def to_credits(amount: int) -> Decimal:
    """The exact amount in credits."""
    return Decimal(amount) / MILLI


def to_usd(amount: int, usd_per_credit: Decimal = USD_PER_CREDIT) -> Decimal:
    """The exact amount in US dollars."""
    return to_credits(amount) * usd_per_credit


def format_credits(amount: int) -> str:
    """For people: ``3``, ``0.5``, ``1,234``."""
    text = f"{to_credits(amount):,.3f}"
    return text.rstrip("0").rstrip(".")


def format_credits_with_unit(amount: int) -> str:
    """For people, within a sentence: ``1 credit``, ``0.5 credits``."""
    return f"{format_credits(amount)} {'credit' if amount == MILLI else 'credits'}"


def format_usd(amount: Decimal) -> str:
    """Dollars with two decimals (``$1,234.50``), or three significant digits below a cent (``$0.00375``)."""
    size = abs(amount)
    step = Decimal(1).scaleb(size.adjusted() - 2) if 0 < size < CENT else CENT
    rounded = size.quantize(step, rounding=ROUND_HALF_UP)
    digits = f"{rounded.normalize():f}" if step < CENT else f"{rounded:,.2f}"
    return f"{'-' if amount < 0 else ''}${digits}"
