"""Find the breaks and joins of a page that its wording does not bear out.

Chinese and Japanese have neither capitals nor spaces, so a wrong break divides a word and a wrong join fuses two.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.cells import cells_with_room, is_figure
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.paragraphs import ends_clause, have_one_size, list_marker, would_have_fitted
from parsegate_local.pdf.layout.repeated_hyphens import is_split_compound
from parsegate_local.pdf.layout.words import HYPHENS
from parsegate_local.pdf.writing_systems import is_unspaced

_MAX_LABEL_EM: Final = 8.0
"""A longer line may fill a narrow column."""
_MIN_FULL_SHARE: Final = 0.6
"""Of the page's width. A shorter line may be the longest of a list of names, and not a full one."""
_SENTENCE_MARKS: Final = frozenset("。．！？，、")


def has_unsure_break(parts: Sequence[Block | Table], body: Box) -> bool:
    """Whether a break may lie inside a word, or a join between two. Running lines are not judged."""
    if any(_may_divide_number(part) for part in parts if isinstance(part, Table)):
        return True
    blocks = [part for part in parts if isinstance(part, Block) and part.kind is not Kind.CODE]
    blocks = [block for block in blocks if body.holds(block.lines[0]) and not block.lines[0].is_beside_page_number]
    lines = [line for block in blocks for line in block.lines]
    for block, following in pairwise(blocks):
        upper, lower = block.lines[-1], following.lines[0]
        if is_split_compound(upper.text, lower.text):
            return True
        is_set_apart = block.kind is Kind.HEADING and upper.is_bold != lower.is_bold
        if not is_set_apart and _may_divide_word(upper, lower, lines):
            return True
    return any(
        _may_divide_word(upper, lower, lines) if upper in block.breaks else _may_fuse_words(upper, lower, block, body)
        for block in blocks
        for upper, lower in pairwise(block.lines)
    )


def _may_divide_number(table: Table) -> bool:
    """Whether two stacked numbers may be one, which a narrow cell has cut."""
    return any(
        is_figure(upper) and is_figure(lower) and len(upper.text) > len(lower.text) and room - upper.width < upper.size
        for cell, room in cells_with_room(table)
        for upper, lower in pairwise(cell)
    )


def _may_divide_word(upper: Line, lower: Line, lines: list[Line]) -> bool:
    if upper.text.endswith(HYPHENS) and upper.text[-2:-1].isalpha():
        return lower.text[0].islower() and not list_marker(lower)
    if not _is_open(upper, lower) or list_marker(lower) or not have_one_size(upper, lower):
        return False
    return upper.width > _MAX_LABEL_EM * upper.size or not would_have_fitted(upper, lower, _right_edge(upper, lines))


def _may_fuse_words(upper: Line, lower: Line, block: Block, body: Box) -> bool:
    if not _is_open(upper, lower) or block.kind is Kind.HEADING:
        return False
    if any(_SENTENCE_MARKS.intersection(line.text) for line in block.lines):
        return False
    is_narrow = upper.width < _MIN_FULL_SHARE * body.width
    return is_narrow or would_have_fitted(upper, lower, _right_edge(upper, block.lines))


def _is_open(upper: Line, lower: Line) -> bool:
    """Whether a line ends beside Chinese or Japanese text, and without closing punctuation."""
    is_letter_next = lower.text[0].isalpha() and is_unspaced(lower.text[0])
    # The end of "9.37" looks like a full stop and the mark of a footnote.
    is_closed = ends_clause(upper) and not upper.text[-1].isdecimal()
    return (is_unspaced(upper.text[-1]) or is_letter_next) and not is_closed


def _right_edge(line: Line, lines: list[Line]) -> float:
    return max((other.right for other in lines if other.shares_column(line)), default=line.right)
