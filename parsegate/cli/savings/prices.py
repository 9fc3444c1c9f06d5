"""Prices counted files with and without routing."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal

from domain.money.amounts import Millicredits, to_usd
from domain.money.page_limits import plan_pages
from domain.money.prices import CreditRate
from domain.money.pricing import Terms
from domain.money.savings import lowest_price
from parsegate.cli.savings.files import CountedFile
from parsegate.cli.savings.pages import LOCAL, SURPLUS, Verdicts


@dataclass(frozen=True)
class Saving:
    """The price of some pages at LlamaParse, and how much of it routing saves."""

    pages: int
    local_pages: int
    full: Millicredits
    saved: Millicredits
    rate: CreditRate

    @property
    def full_usd(self) -> Decimal:
        return to_usd(self.full, self.rate.usd_per_credit)

    @property
    def saved_usd(self) -> Decimal:
        return to_usd(self.saved, self.rate.usd_per_credit)

    @property
    def share(self) -> float:
        return self.saved / self.full if self.full else 0.0


def price_saving(verdicts: Mapping[CountedFile, Verdicts], terms: Terms, rate: CreditRate) -> Saving:
    """Price the files together. A file whose pages are estimated counts at its expected price, without headroom.

    Local pages count at the lowest price, as in a job's saving.
    """
    pages = local_pages = full = saved = 0.0
    for file, file_verdicts in verdicts.items():
        local = file_verdicts.get(LOCAL, 0)
        plan = plan_pages(file.count, terms)
        counted = file.pages - file_verdicts.get(SURPLUS, 0)
        pages += file.weight * counted
        local_pages += file.weight * local
        local_price = lowest_price(local, file.count, terms)
        full += file.weight * (local_price + plan.estimate * (counted - local) / plan.estimated)
        saved += file.weight * local_price
    return Saving(round(pages), round(local_pages), Millicredits(round(full)), Millicredits(round(saved)), rate)
