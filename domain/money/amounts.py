"""Money amounts: integer millicredits internally, dollars only for display.

1 credit is 1,000 millicredits. At the provider's list price, 1,000 credits cost 1.25 US dollars.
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
    """Convert credits to millicredits, rounding up so that a reservation is never too small.

    Raises:
        ValueError: the amount is negative or not finite.
    """
    amount = Decimal(credits_amount)
    if not amount.is_finite() or amount < 0:
        raise ValueError(f"invalid credit amount {credits_amount}; use a finite number of 0 or more")
    return Millicredits(int((amount * MILLI).to_integral_value(rounding="ROUND_CEILING")))


def from_usd(usd: Decimal, usd_per_credit: Decimal = USD_PER_CREDIT) -> Millicredits:
    """Convert dollars to millicredits, rounding down so that a limit never exceeds the amount granted."""
    return Millicredits(int((usd / usd_per_credit * MILLI).to_integral_value(rounding="ROUND_FLOOR")))


def to_credits(amount: int) -> Decimal:
    """Convert millicredits to credits, exactly."""
    return Decimal(amount) / MILLI


def to_usd(amount: int, usd_per_credit: Decimal = USD_PER_CREDIT) -> Decimal:
    """Convert millicredits to US dollars, exactly."""
    return to_credits(amount) * usd_per_credit


def format_credits(amount: int) -> str:
    """Format millicredits as credits: ``3``, ``0.5``, ``1,234``."""
    text = f"{to_credits(amount):,.3f}"
    return text.rstrip("0").rstrip(".")


def format_credits_with_unit(amount: int) -> str:
    """Format millicredits with the unit: ``1 credit``, ``0.5 credits``."""
    return f"{format_credits(amount)} {'credit' if amount == MILLI else 'credits'}"


def format_usd(amount: Decimal) -> str:
    """Format dollars with two decimals (``$1,234.50``), or three significant digits below a cent (``$0.00375``)."""
    size = abs(amount)
    step = Decimal(1).scaleb(size.adjusted() - 2) if 0 < size < CENT else CENT
    rounded = size.quantize(step, rounding=ROUND_HALF_UP)
    digits = f"{rounded.normalize():f}" if step < CENT else f"{rounded:,.2f}"
    return f"{'-' if amount < 0 else ''}${digits}"
