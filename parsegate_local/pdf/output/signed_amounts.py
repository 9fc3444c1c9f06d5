"""Tell the minus sign of an amount from the dash of a list. A list's dash is not kept, so the amount would change."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.paragraphs import list_marker

_DASHES: Final = frozenset("-–")
_CURRENCY: Final = r"(?:[A-Z]{0,2}[$¢£¥\u20a0-\u20bf]|[A-Z]{3}\b)"
_FIGURE: Final = r"\d(?:[\d.,'’]| \d)*+"
_AMOUNT: Final = re.compile(
    rf"{_CURRENCY} ?{_FIGURE}(?:$|(?<=[.,]\d\d))"
    rf"|[$¢£¥\u20a0-\u20bf] ?\d"
    rf"|{_FIGURE}(?:(?<=[.,]\d\d)| ?(?:%|{_CURRENCY})|(?: \S{{1,4}})?$)"
)
"""A figure with a currency, a percent sign or cents, or with no more than a short unit after it."""


def with_signed_amounts(parts: Sequence[Block | Table]) -> Iterator[Block | Table]:
    """Yield the parts, with paragraphs in place of each list that has only amounts after its dashes."""
    for has_dash, group in groupby(parts, key=_is_dashed_item):
        run = list(group)
        items = [part for part in run if has_dash and isinstance(part, Block)]
        if items and all(map(_begins_with_amount, items)):
            yield from (replace(item, kind=Kind.PARAGRAPH) for item in items)
        else:
            yield from run


def _is_dashed_item(part: Block | Table) -> bool:
    return isinstance(part, Block) and part.kind is Kind.LIST_ITEM and list_marker(part.lines[0]) in _DASHES


def _begins_with_amount(item: Block) -> bool:
    return _AMOUNT.match(item.lines[0].text[1:].lstrip()) is not None
