"""What a parsed document costs, page by page."""

from __future__ import annotations

import math
from dataclasses import dataclass

from llamaparse.simulator.api.parse_request import ParseOrder
from llamaparse.simulator.formats.documents import Reading
from llamaparse.simulator.provider.auto_mode import tier_of_page
from llamaparse.simulator.provider.prices import CELLS_PER_PAGE, FORM_CREDITS_PER_PAGE
from llamaparse.simulator.results.forms import is_form
from llamaparse.simulator.results.layout import has_table


@dataclass(frozen=True)
class Bill:
    """The price of a result.

    Attributes:
        escalated: pages that an auto mode rule moved to another tier.
        optimized: pages that the cost optimizer billed as `cost_effective`: those with no table and no form field.
    """

    credits: int
    escalated: frozenset[int]
    optimized: frozenset[int]


def bill(order: ParseOrder, name: str, reading: Reading) -> Bill:
    """A spreadsheet costs one page for each sheet and each started 1,000 cells of it, whatever the page selection."""
    if reading.kind == "spreadsheet":
        units = sum(1 + math.ceil(cells / CELLS_PER_PAGE) for cells in reading.cells_by_sheet)
        return Bill(units * order.credits_per_page(), frozenset(), frozenset())
    credits, escalated, optimized = 0, set(), set()
    for page in reading.pages:
        tier = tier_of_page(order, name, page)
        if tier != order.tier:
            escalated.add(page.number)
        elif order.optimizes_cost and not has_table(page.markdown) and not is_form(page):
            tier = "cost_effective"
            optimized.add(page.number)
        credits += order.credits_per_page(tier)
        if not order.omits("forms") and is_form(page):
            credits += FORM_CREDITS_PER_PAGE
    return Bill(credits, frozenset(escalated), frozenset(optimized))
