"""Prices counted files with and without routing."""

from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal

from domain.money.amounts import to_usd
from domain.money.page_limits import plan_pages
from domain.money.prices import CreditRate
from domain.money.pricing import Terms
from domain.money.savings import lowest_price
from parsegate.cli.savings.files import CountedFile
from parsegate.cli.savings.pages import LOCAL, LOCAL_CELLS, Verdicts


@dataclass(frozen=True)
class Saving:
    """The price of some pages at LlamaParse and with routing, and how much routing saves, in millicredits.

    Args:
        saved: less than the difference between the two prices if options make a page's price variable.
        spreadsheet_extra: how much more than their part of `full` the local spreadsheets can cost at LlamaParse.
    """

    pages: int
    local_pages: int
    full: int
    routed: int
    saved: int
    spreadsheet_extra: int
    rate: CreditRate

    def usd(self, amount: int) -> Decimal:
        return to_usd(amount, self.rate.usd_per_credit)

    @property
    def full_usd(self) -> Decimal:
        return self.usd(self.full)

    @property
    def saved_usd(self) -> Decimal:
        return self.usd(self.saved)

    @property
    def share(self) -> float:
        return self.saved / self.full if self.full else 0.0


def price_saving(verdicts: Mapping[CountedFile, Verdicts], terms: Terms, rate: CreditRate) -> Saving:
    """Price the files together, by the server's estimate. Local pages save the lowest price that they can have."""
    pages = local_pages = full = routed = saved = spreadsheet_extra = 0.0
    for file, file_verdicts in verdicts.items():
        plan = plan_pages(file.count, terms)
        local = file_verdicts.get(LOCAL, 0) + file_verdicts.get(LOCAL_CELLS, 0)
        local_price = round(plan.estimate * local / plan.estimated)
        paid_price = round(plan.estimate * file.pages / plan.estimated) - local_price
        lowest = min(local_price, lowest_price(file_verdicts.get(LOCAL, 0), file.count, terms))
        extra = local_price - lowest if file.count.sheets else 0
        pages += file.weight * file.pages
        local_pages += file.weight * local
        full += file.weight * (paid_price + local_price - extra)
        routed += file.weight * paid_price
        saved += file.weight * lowest
        spreadsheet_extra += file.weight * extra
    return Saving(
        round(pages), round(local_pages), round(full), round(routed), round(saved), round(spreadsheet_extra), rate
    )
