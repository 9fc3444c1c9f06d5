"""Dated price lists: credits per page and dollars per credit.

The provider's newest list applies, for the plan in `PARSEGATE_PLAN`. Older lists price what an installation did before
it was upgraded. `PARSEGATE_PRICES` and `PARSEGATE_USD_PER_CREDIT` override every list and may have start dates.
"""

import re
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from decimal import Decimal
from enum import StrEnum
from itertools import pairwise
from typing import Any, Final

from domain.money.amounts import Millicredits, Unit, from_credits, parse_amount, to_credits
from domain.spelling import canonical_name

MAX_CREDITS_PER_PAGE: Final = 1_000_000
MIN_USD_PER_CREDIT: Final = Decimal("0.000001")
MAX_USD_PER_CREDIT: Final = Decimal(1000)
HIGH_CONFIDENCE: Final = "high_confidence"
OTHER_PRICES: Final = (HIGH_CONFIDENCE, "forms", "sheet", "thousand_cells")
"""The names in `PARSEGATE_PRICES` besides the tiers; each is a field of `Prices`."""

FORMS_PRICE: Final = from_credits(10)
"""Reported by a user; not on the provider's price page."""
LOWEST_SHEET_PRICE: Final = from_credits(1)
"""What small workbooks were billed per filled sheet, on any tier. A large sheet or a CSV file may cost more."""

_NUMBER: Final = re.compile(r"[0-9]{1,15}(?:\.[0-9]{1,15})?")
_DATED: Final = re.compile(r"(?:([0-9]{4}-[0-9]{2}-[0-9]{2})\s*:)?(.*)", re.DOTALL)


class Plan(StrEnum):
    """The plan of the provider account, which decides the list price of a credit."""

    PAY_AS_YOU_GO = "pay_as_you_go"
    PRO = "pro"


@dataclass(frozen=True)
class CreditRate:
    """The assumed dollar price of a credit. The provider reports only credits, so no bill can confirm it.

    Args:
        plan: the plan whose list price this is; None if `PARSEGATE_USD_PER_CREDIT` sets it.
        dated: the date of the price list, or the setting's start date if it has one.
    """

    usd_per_credit: Decimal
    plan: Plan | None
    dated: date | None

    def __str__(self) -> str:
        dollars = (self.usd_per_credit * 1000).normalize()
        decimals = max(2, -int(dollars.as_tuple().exponent))
        price = f"${dollars:,.{decimals}f} per 1,000 credits"
        if self.plan is not None:
            return f"{price} (the {self.plan} list price as of {self.dated})"
        if self.dated is not None:
            return f"{price} (set by PARSEGATE_USD_PER_CREDIT from {self.dated})"
        return f"{price} (set by PARSEGATE_USD_PER_CREDIT)"


@dataclass(frozen=True)
class Prices:
    """The effective prices, in millicredits except for `rate`.

    Args:
        tiers: the price per page, by tier.
        high_confidence: the surcharge per page for ``confidence_score_effort: high``.
        forms: the surcharge for ``forms: enrich``, per page that contains a form.
        sheet, thousand_cells: the price per spreadsheet sheet, and per 1,000 non-empty cells of a sheet.
            None means the page price, because the provider's rate is not known.
    """

    tiers: Mapping[str, Millicredits]
    high_confidence: Millicredits
    rate: CreditRate
    forms: Millicredits = FORMS_PRICE
    sheet: Millicredits | None = None
    thousand_cells: Millicredits | None = None

    @property
    def usd_per_credit(self) -> Decimal:
        return self.rate.usd_per_credit


@dataclass(frozen=True)
class PriceList:
    """The provider's published prices as they were read on the day `dated`. See `Prices` for the other fields."""

    dated: date
    tiers: Mapping[str, Millicredits]
    high_confidence: Millicredits
    usd_per_credit: Mapping[Plan, Decimal]

    def for_plan(self, plan: Plan) -> Prices:
        return Prices(self.tiers, self.high_confidence, CreditRate(self.usd_per_credit[plan], plan, self.dated))


@dataclass(frozen=True)
class RateHistory:
    """The dollar price of a credit over time.

    Args:
        changes: the moments at which it may change, oldest first.
        rates: the price before the first change, and from each change on.
    """

    changes: Sequence[datetime]
    rates: Sequence[Decimal]

    def at(self, moment: datetime) -> Decimal:
        return self.rates[bisect_right(self.changes, moment)]

    def periods(self, since: datetime, until: datetime) -> list[tuple[datetime, datetime, Decimal]]:
        """Split a time range at the changes, and return the start, end and price of each part."""
        bounds = [since, *(moment for moment in self.changes if since < moment < until), until]
        return [(start, end, self.at(start)) for start, end in pairwise(bounds)]

    def earlier_periods(self, since: datetime, now: datetime) -> list[tuple[datetime, datetime, Decimal]]:
        """Return the `periods` up to now in which a credit had another price than it has now."""
        return [(start, end, rate) for start, end, rate in self.periods(since, now) if rate != self.at(now)]


@dataclass(frozen=True)
class Override:
    """Configured prices that replace the provider's from a given day.

    Args:
        credits: millicredits by tier or `OTHER_PRICES` name. Omitted prices stay unchanged.
        usd_per_credit: None if this override sets only credits.
    """

    since: date = date.min
    credits: Mapping[str, Millicredits] = field(default_factory=dict)
    usd_per_credit: Decimal | None = None

    def __str__(self) -> str:
        parts = [f"{name}={to_credits(amount).normalize():f}" for name, amount in self.credits.items()]
        if self.usd_per_credit is not None:
            parts.append(f"{self.usd_per_credit:f}")
        return ("" if self.since == date.min else f"{self.since}:") + ",".join(parts)


PROVIDER_LISTS: Final[Sequence[PriceList]] = (
    PriceList(
        dated=date(2026, 10, 13),
        tiers={
            "fast": from_credits(1),
            "cost_effective": from_credits(3),
            "agentic": from_credits(10),
            "agentic_plus": from_credits(45),
        },
        high_confidence=from_credits(5),
        usd_per_credit={Plan.PAY_AS_YOU_GO: Decimal("0.00125"), Plan.PRO: Decimal("0.00125")},
    ),
    PriceList(
        dated=date(2026, 11, 25),
        tiers={
            "fast": from_credits(1),
            "cost_effective": from_credits(3),
            "agentic": from_credits(10),
            "agentic_plus": from_credits(25),
        },
        high_confidence=from_credits(5),
        usd_per_credit={Plan.PAY_AS_YOU_GO: Decimal("0.0015"), Plan.PRO: Decimal("0.00125")},
    ),
)
"""The provider's price lists, oldest first. Never edit one.

Append a new list, with a migration that records the upgrade (see `models.money.price_history`).
"""

LATEST_PRICES: Final = PROVIDER_LISTS[-1].for_plan(Plan.PAY_AS_YOU_GO)
TIER_NAMES: Final = tuple(LATEST_PRICES.tiers)


def prices_at(day: date, overrides: Iterable[Override] = (), listed: Prices = LATEST_PRICES) -> Prices:
    """Return the `listed` prices with the overrides that have started by `day`.

    Args:
        overrides: in any order. If two set the same price, the later one wins.
    """
    effective = listed
    for override in sorted(overrides, key=lambda override: override.since):
        if override.since <= day:
            effective = _apply_override(effective, override)
    return effective


def price_change_days(overrides: Iterable[Override]) -> list[date]:
    """Return the days on which an override changes the dollar price of a credit, oldest first."""
    days = {override.since for override in overrides if override.usd_per_credit is not None}
    return sorted(days - {date.min})


def parse_prices(text: object) -> tuple[Override, ...]:
    """Parse credits per page, such as ``fast=1,agentic=12; 2026-12-01: fast=2``. Raise `ValueError` if invalid."""
    return _parse_dated(text, lambda since, part: Override(since, credits=_parse_credits(part)))


def parse_usd_per_credit(text: object) -> tuple[Override, ...]:
    """Parse dollars per credit, such as ``0.00125; 2026-12-01: 0.0015``. Raise `ValueError` if invalid."""
    return _parse_dated(text, lambda since, part: Override(since, usd_per_credit=_parse_usd(part)))


def _apply_override(prices: Prices, override: Override) -> Prices:
    tiers = {name: amount for name, amount in override.credits.items() if name not in OTHER_PRICES}
    others: dict[str, Any] = {name: amount for name, amount in override.credits.items() if name in OTHER_PRICES}
    rate = prices.rate
    if override.usd_per_credit is not None:
        dated = None if override.since == date.min else override.since
        rate = CreditRate(override.usd_per_credit, plan=None, dated=dated)
    return replace(prices, tiers={**prices.tiers, **tiers}, rate=rate, **others)


def _parse_dated(text: object, make: Callable[[date, str], Override]) -> tuple[Override, ...]:
    overrides: dict[date, Override] = {}
    for part in str(text).split(";"):
        match = _DATED.fullmatch(part.strip())
        assert match is not None
        since = _parse_date(match[1]) if match[1] else date.min
        if since in overrides:
            raise ValueError(f"has two entries {f'dated {since}' if match[1] else 'without a date'}; keep only one")
        overrides[since] = make(since, match[2].strip())
    return tuple(overrides[since] for since in sorted(overrides))


def _parse_date(text: str) -> date:
    try:
        return date.fromisoformat(text)
    except ValueError:
        raise ValueError(f"invalid date {text}; use YYYY-MM-DD") from None


def _parse_credits(text: str) -> dict[str, Millicredits]:
    amounts: dict[str, Millicredits] = {}
    for part in text.split(","):
        name, separator, number = (piece.strip() for piece in part.partition("="))
        name = canonical_name(name, (*TIER_NAMES, *OTHER_PRICES))
        if not separator:
            raise ValueError("must be written as TIER=CREDITS, such as fast=1,agentic=10")
        if name not in {*TIER_NAMES, *OTHER_PRICES}:
            raise ValueError(f"unknown tier {name[:40]!r}; use {', '.join((*TIER_NAMES, *OTHER_PRICES))}")
        if name in amounts:
            raise ValueError(f"lists {name} twice")
        if not _NUMBER.fullmatch(number) or Decimal(number) > MAX_CREDITS_PER_PAGE:
            raise ValueError(f"must set {name} to a price from 0 to {MAX_CREDITS_PER_PAGE:,} credits")
        amounts[name] = from_credits(number)
    return amounts


def _parse_usd(text: str) -> Decimal:
    with suppress(ValueError):
        price = parse_amount(text, Unit.USD, point_is_decimal=True).value
        if MIN_USD_PER_CREDIT <= price <= MAX_USD_PER_CREDIT:
            return price
    raise ValueError(
        f"must be US dollars per credit, from {MIN_USD_PER_CREDIT:f} to {MAX_USD_PER_CREDIT:,}, with no comma"
    )
