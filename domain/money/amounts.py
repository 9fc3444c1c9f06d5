"""Money amounts: integer millicredits internally, dollars only for display.

1 credit is 1,000 millicredits. The dollar price of a credit is in `domain.money.prices`.
"""

import re
import unicodedata
from collections.abc import Sequence
from dataclasses import dataclass
from decimal import ROUND_CEILING, ROUND_HALF_UP, Decimal
from enum import StrEnum
from typing import Final, NewType

Millicredits = NewType("Millicredits", int)

MILLI = 1000
CENT = Decimal("0.01")
SMALLEST_USD: Final = Decimal("1e-9")
"""A millicredit at the lowest price that can be set. Smaller digits come only from floating point."""
ROUNDING_LOSS: Final = 2
"""A limit and its increase each lose less than a millicredit when they are converted from dollars."""
ZERO = Millicredits(0)
MAX_USD: Final = Decimal(1_000_000)
MAX_CREDITS: Final = MAX_USD * 800

_AMOUNT: Final = re.compile(
    r"(?P<prefix>\$|us\$|usd(?: ?\$)?)? ?(?P<number>.*?) ?"
    r"(?:(?P<usd>(?:us)?\$|usd|(?:us )?dollars?)|(?P<credits>credits?))?"
)
_THOUSANDS: Final = re.compile(r"[1-9]\d{0,2}((,\d{3})+\.\d+|(,\d{3}){2,})")
"""Commas that cannot be decimal commas, because there are several or a decimal point follows."""
_AMBIGUOUS: Final = re.compile(r"(?P<whole>[1-9]\d{0,2})(?P<mark>[,.])(?P<rest>\d{3})")
"""One mark before three digits, which separates thousands in some countries and decimals in others."""
_CUT_BY_SHELL: Final = re.compile(r"(,\d{3}|0+,000)[\d.,]*")
"""What a shell leaves of ``$2,500`` or ``$10,000``."""
_CURRENCY_CODE: Final = re.compile(r"[a-z]{3} ?[\d.,]+|\$?[\d.,]+ ?([a-z]{3}|euros?|pounds?)")
_MAX_AMOUNT_CHARS: Final = 100
_MAX_EXPONENT: Final = 400
"""Beyond any float. Formatting 1e-999999999 would take a gigabyte."""


class Unit(StrEnum):
    """The unit in which an amount was given."""

    USD = "usd"
    CREDITS = "credits"


@dataclass(frozen=True)
class Amount:
    """An amount as it was given."""

    value: Decimal
    unit: Unit

    def millicredits(self, usd_per_credit: Decimal) -> Millicredits:
        """Convert the amount to a limit, rounding down."""
        if self.unit is Unit.USD:
            return from_usd(self.value, usd_per_credit)
        return Millicredits(int(self.value * MILLI))


def parse_amount(text: str, unit: Unit | None = None, *, point_is_decimal: bool = False) -> Amount:
    """Parse dollars (``5``, ``$1,000``, ``5 USD``, ``1,000.50``) or credits (``10,000 credits``).

    Args:
        unit: the only unit allowed, which the text may omit. None allows both, and a bare number is dollars.
        point_is_decimal: whether ``1.000`` is one, as in a JSON number or a setting. Otherwise it is refused.

    Raises:
        ValueError: the message starts with "must" and names the cause.
    """
    spelled = " ".join(text.lower().split())
    match = _AMOUNT.fullmatch(spelled if len(spelled) <= _MAX_AMOUNT_CHARS else "")
    assert match is not None
    number = match["number"]
    named = Unit.CREDITS if match["credits"] else Unit.USD if match["prefix"] or match["usd"] else None
    if (match["credits"] and match["prefix"]) or (unit and named and unit is not named):
        raise ValueError(f"must be in {'credits, not dollars' if unit is Unit.CREDITS else 'dollars, not credits'}")
    ambiguous = _AMBIGUOUS.fullmatch(number)
    if ambiguous and not (point_is_decimal and ambiguous["mark"] == "."):
        _check_meaning(ambiguous, named or unit or Unit.USD, names_unit=named is not None)
    try:
        value = Decimal(number.replace(",", "") if ambiguous or _THOUSANDS.fullmatch(number) else number)
    except ArithmeticError:
        raise ValueError(_describe_bad_number(number, unit)) from None
    is_credits = (named or unit) is Unit.CREDITS
    maximum = MAX_CREDITS if is_credits else MAX_USD
    if not value.is_finite() or not 0 <= value <= maximum or abs(value.adjusted()) > _MAX_EXPONENT:
        allowed = f"0 to {MAX_CREDITS:,} credits" if is_credits else f"$0.00 to {format_usd(MAX_USD)}"
        raise ValueError(f"must be from {allowed}")
    return Amount(value.copy_abs(), Unit.CREDITS if is_credits else Unit.USD)


def _check_meaning(number: re.Match[str], unit: Unit, *, names_unit: bool) -> None:
    """Refuse a match of `_AMBIGUOUS`, unless it is written as Parsegate prints amounts: ``$1,000`` or ``$1.125``."""
    whole, mark, rest = number.groups()
    has_needless_zero = mark == "." and rest.endswith("0")
    if names_unit and not has_needless_zero:
        return
    decimal = f"{whole}.{rest}".rstrip("0").rstrip(".")
    if not rest.endswith("0"):
        decimal += unit.value  # A shell would change an amount with a dollar sign or a space.
    name = "comma" if mark == "," else "point"
    raise ValueError(
        f"must be written {whole}{rest} or {decimal}: the {name} is ambiguous, as it can mark thousands or decimals"
    )


def _describe_bad_number(number: str, unit: Unit | None) -> str:
    if _CUT_BY_SHELL.fullmatch(number):
        return "must be in single quotes if it has a dollar sign, as in '$1,000': a shell removes the first digit"
    if re.fullmatch(r"[\d.]*,[\d.,]*", number):
        return "must have a point for decimals and no comma, such as 1234.50"
    has_symbol = any(unicodedata.category(character) == "Sc" for character in number)
    if has_symbol or _CURRENCY_CODE.fullmatch(number):
        return f"must be in {'credits' if unit is Unit.CREDITS else 'US dollars'}: no other currency is supported"
    examples = {Unit.USD: "dollars (12.50)", Unit.CREDITS: "credits (8000credits)"}
    return f"must be an amount in {examples[unit] if unit else ' or '.join(examples.values())}"


def parse_amount_or_unlimited(text: str, unit: Unit | None = None, *, point_is_decimal: bool = False) -> Amount | None:
    """Like `parse_amount`, but return None for ``unlimited``."""
    if text.strip().lower() == "unlimited":
        return None
    try:
        return parse_amount(text, unit, point_is_decimal=point_is_decimal)
    except ValueError as error:
        # A message with a colon already says exactly what to change.
        raise ValueError(str(error) if ":" in str(error) else f"{error}, or 'unlimited'") from None


def from_credits(credits_amount: int | str | Decimal) -> Millicredits:
    """Convert credits to millicredits, rounding up so that a reservation is never too small.

    Raises:
        ValueError: the amount is negative or not finite.
    """
    amount = Decimal(credits_amount)
    if not amount.is_finite() or amount < 0:
        raise ValueError(f"invalid credit amount {credits_amount}; use a finite number of 0 or more")
    return Millicredits(int((amount * MILLI).to_integral_value(rounding="ROUND_CEILING")))


def from_usd(usd: Decimal, usd_per_credit: Decimal) -> Millicredits:
    """Convert dollars to millicredits, rounding down so that a limit never exceeds the amount granted."""
    return Millicredits(int((usd / usd_per_credit * MILLI).to_integral_value(rounding="ROUND_FLOOR")))


def to_credits(amount: int) -> Decimal:
    """Convert millicredits to credits, exactly."""
    return Decimal(amount) / MILLI


def to_usd(amount: int, usd_per_credit: Decimal) -> Decimal:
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
    """Format dollars exactly, so that amounts add up as shown: ``$1,234.50``, ``$0.015``."""
    return format_usd_column([amount])[0]


def format_usd_column(amounts: Sequence[Decimal]) -> list[str]:
    """Format dollars exactly and with the same number of decimals, at least two."""
    exponents = (amount.quantize(SMALLEST_USD).normalize().as_tuple().exponent for amount in amounts)
    decimals = max([2, *(-int(exponent) for exponent in exponents)])
    return [f"{'-' if amount < 0 else ''}${abs(amount):,.{decimals}f}" for amount in amounts]


def format_usd_estimate(amount: Decimal) -> str:
    """Format dollars that are only expected, such as a forecast: in cents, or in two digits below a cent."""
    step = Decimal(1).scaleb(amount.adjusted() - 1) if 0 < amount < CENT else CENT
    return format_usd(amount.quantize(step, rounding=ROUND_HALF_UP))


def allowance_usd(amount: int, usd_per_credit: Decimal) -> Decimal:
    """Convert a limit, or what is left of one, back to dollars: $5.00, not the $4.9999995 that 3,333.333 credits cost.

    The result is the shortest amount that the limit may have been rounded down from.
    """
    exact = to_usd(amount, usd_per_credit)
    below = to_usd(amount + ROUNDING_LOSS, usd_per_credit)
    steps = (Decimal(1).scaleb(-decimals) for decimals in range(2, -SMALLEST_USD.adjusted()))
    candidates = (exact.quantize(step, rounding=ROUND_CEILING) for step in steps)
    return exact if amount % MILLI == 0 else next((usd for usd in candidates if usd < below), exact)


def allowance_credits(amount: int) -> Millicredits:
    """Drop the thousandths that converting dollars leaves in a limit. Tenths are kept, since someone chose those."""
    return Millicredits(amount if amount % (MILLI // 10) == 0 else amount - amount % MILLI)


def format_allowance(amount: int, usd_per_credit: Decimal) -> str:
    """Format a limit, or what is left of one, in both units: ``3,333 credits ($5.00)``."""
    credits = format_credits_with_unit(allowance_credits(amount))
    return f"{credits} ({format_usd(allowance_usd(amount, usd_per_credit))})"


def format_cost(amount: int, usd_per_credit: Decimal) -> str:
    """Format a cost in both units: ``10 credits ($0.015)``."""
    return f"{format_credits_with_unit(amount)} ({format_usd(to_usd(amount, usd_per_credit))})"
