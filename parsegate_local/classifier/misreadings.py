"""Signs in a page's arrangement that the parser has misread it."""

from collections.abc import Sequence
from itertools import pairwise, permutations
from typing import Final

from parsegate_local.pdf.draft import Draft
from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.cells import cell_breaks
from parsegate_local.pdf.layout.lines import Line, are_level
from parsegate_local.pdf.layout.paragraphs import begins_in_lower_case, ends_clause

_MAX_VALUE_WORDS: Final = 3
"""A longer line is more likely a part of a sentence."""


def has_joined_values(parts: Sequence[Block | Table]) -> bool:
    """Whether short lines in a cell were joined, although each stands beside a separate line of another cell."""
    for table in (part for part in parts if isinstance(part, Table)):
        breaks = cell_breaks(table)
        for row in table.rows:
            cells = [cell for cell in row if len(cell) > 1 and all(map(_is_short, cell))]
            for apart, joined in permutations(cells, 2):
                are_paired = len(apart) == len(joined) and all(map(are_level, apart, joined, strict=True))
                if are_paired and breaks.issuperset(apart[:-1]) and not breaks.issuperset(joined[:-1]):
                    return True
    return False


def has_interrupted_sentence(draft: Draft) -> bool:
    """Whether a sentence runs on into the next column, and a box at the top of that was read in its middle."""
    body = around(draft.arrangement.body or [draft.page])  # the parts of a running header stand side by side too
    paragraphs = [block.lines for block in draft.blocks(Kind.PARAGRAPH) if body.holds(block.lines[0])]
    open_end = None
    for before, after in pairwise(paragraphs):
        last, first = before[-1], after[0]
        goes_on = begins_in_lower_case(first) and not _is_short(first)
        if last.right < first.left and first.top < last.top:
            is_closed = _is_short(last) or ends_clause(last) or goes_on
            open_end = None if is_closed else last
        elif goes_on and open_end and open_end.right < first.left:
            return True
    return False


def _is_short(line: Line) -> bool:
    return len(line.words) <= _MAX_VALUE_WORDS
