"""Price a parsed document page by page."""

import math
from dataclasses import dataclass

from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.documents import ExtractedDocument
from llamaparse.simulator.provider.auto_mode import page_tier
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


def compute_bill(params: ParseParams, name: str, document: ExtractedDocument) -> Bill:
    """Price a document. A spreadsheet costs one page per sheet and per 1,000 cells begun, whatever is selected."""
    if document.kind == "spreadsheet":
        units = sum(1 + math.ceil(cells / CELLS_PER_PAGE) for cells in document.cells_by_sheet)
        return Bill(units * params.credits_per_page(), frozenset(), frozenset())
    credits, escalated, optimized = 0, set(), set()
    for page in document.pages:
        tier = page_tier(params, name, page)
        if tier != params.tier:
            escalated.add(page.number)
        elif params.optimizes_cost and not has_table(page.markdown) and not is_form(page):
            tier = "cost_effective"
            optimized.add(page.number)
        credits += params.credits_per_page(tier)
        if not params.omits("forms") and is_form(page):
            credits += FORM_CREDITS_PER_PAGE
    return Bill(credits, frozenset(escalated), frozenset(optimized))
