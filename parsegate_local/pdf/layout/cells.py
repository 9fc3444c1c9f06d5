"""Tell the lines of a table's cells that were ended on purpose from those that only wrap."""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.markers import is_bullet
from parsegate_local.pdf.layout.paragraphs import (
    begins_in_lower_case,
    ends_clause,
    ends_sentence,
    have_one_size,
    list_marker,
    would_have_fitted,
)

_MAX_PADDING_EM: Final = 1.5
"""Text that stays further from its rule is indented or centred."""
_MAX_MISALIGNMENT_EM: Final = 0.3
"""Between the starts, centres or ends of lines that are meant to be aligned."""
_MIN_PARAGRAPH_PITCH_EM: Final = 1.6
"""The lines of one paragraph in a cell are closer together."""
_MIN_PARAGRAPH_SPACE_EM: Final = 0.2
"""The distances between the lines of one paragraph differ by less."""
_MIN_TEXT_SHARE: Final = 0.5
"""Of a cell's room. A paragraph may be indented on the right too, but takes at least this much."""
_MIN_RAGGED_SHARE: Final = 0.75
"""Of a paragraph's width. A program that evens out ragged lines may wrap before a word that would have fitted."""
_MIN_SENTENCE_WORDS: Final = 3
"""A line with fewer is more likely a label than the beginning of a sentence."""
_CUT_WORD: Final = re.compile(r"[^\W\d_]{4,}\n[a-z]{1,2}")
"""The last letters of a word that is wider than its cell. The words of the document decide whether they are."""
_NUMBER: Final = re.compile(r"\d+(?:[.,]\d+)*")
_LETTERS: Final = re.compile(r"[^\W\d]+")
_OPEN_ENDS: Final = frozenset(
    {"a", "an", "the", "and", "or", "of", "to", "at", "by", "for", "from", "with", "within", "than"}
)
"""After these words a sentence goes on, also before a name or a number."""
_LABEL: Final = re.compile(r"[^\W\d][\w .-]{0,24}: ")


def cell_breaks(table: Table) -> set[Line]:
    """Return the lines of a table that were ended on purpose."""
    return {line for cell, room in cells_with_room(table) for line in _breaks(cell, room)}


def cells_with_room(table: Table) -> Iterator[tuple[list[Line], float]]:
    """Yield each cell that has several lines, with the width that its text may take."""
    for column in zip(*table.rows, strict=True):
        if all(len(cell) <= 1 for cell in column):
            continue
        text = around(line for cell in column for line in cell)
        for cell in column:
            if len(cell) > 1:
                yield cell, _room(cell, text, table.rules)


def is_figure(line: Line) -> bool:
    """Whether a line has only a number, or only signs."""
    return not any(map(str.isalpha, line.text))


def _room(cell: list[Line], column: Box, rules: Sequence[float]) -> float:
    """The width between the rules, less the padding and the indent. Without rules, that of the column's text."""
    size = cell[0].size
    box = around(cell)
    left = max((rule for rule in rules if rule < box.centre), default=column.left)
    right = min((rule for rule in rules if rule > box.centre), default=column.right)
    padding = max(min(column.left - left, right - column.right, _MAX_PADDING_EM * size), 0.0)
    tolerance = _MAX_MISALIGNMENT_EM * size
    is_centred = all(abs(line.centre - (left + right) / 2) < tolerance for line in cell)
    is_flush_right = all(column.right - line.right < tolerance for line in cell) and right - box.right < box.left - left
    start = left + padding if is_centred or is_flush_right else box.left
    return right - padding - start


def _breaks(cell: list[Line], room: float) -> set[Line]:
    pairs = list(pairwise(cell))
    tightest = min(lower.baseline - upper.baseline for upper, lower in pairs)
    breaks = set()
    first = cell[0]
    for upper, lower in pairs:
        if _begins_item(upper, lower):
            is_break = True
        elif _CUT_WORD.fullmatch(f"{upper.text}\n{lower.text}"):
            is_break = False
        elif _runs_on(first, upper, lower):
            is_break = _had_room(
                upper, lower, cell, max(_MIN_TEXT_SHARE * room, _MIN_RAGGED_SHARE * around(cell).width)
            )
        else:
            is_break = _had_room(upper, lower, cell, room) or _is_set_apart(first, upper, lower, tightest)
        if is_break:
            breaks.add(upper)
            first = lower
    # In a column that is as wide as its text, the longest of several separate lines had no room to show it.
    if 2 * len(breaks) >= len(pairs) > 1 and not any(map(begins_in_lower_case, cell)):
        breaks |= {upper for upper, lower in pairs if _is_widest(upper, cell) and not list_marker(upper)}
    return breaks


def _begins_item(upper: Line, lower: Line) -> bool:
    """Whether the lower line has a bullet or a label of its own, or is the next of a stack of numbers or dates."""
    are_labelled = _LABEL.match(upper.text) and _LABEL.match(lower.text)
    are_figures = is_figure(upper) and is_figure(lower)
    have_one_case = upper.text[0].islower() == lower.text[0].islower()
    are_alike = have_one_case and "0" in _pattern(upper) and _pattern(upper) == _pattern(lower)
    return bool(lower.marker or is_bullet(list_marker(lower)) or are_labelled or are_figures or are_alike)


def _pattern(line: Line) -> str:
    """Return the order of a line's words and numbers: "a 0" for "EUR 1,200"."""
    return _LETTERS.sub("a", _NUMBER.sub("0", line.text))


def _runs_on(first: Line, upper: Line, lower: Line) -> bool:
    """Whether the wording suggests that a sentence, which began in the line `first`, goes on in the lower line."""
    is_sentence = not begins_in_lower_case(first) and (first is not upper or len(upper.words) >= _MIN_SENTENCE_WORDS)
    goes_on = begins_in_lower_case(lower) or upper.words[-1].text in _OPEN_ENDS
    return is_sentence and goes_on and (upper.text.endswith(",") or not ends_clause(upper))


def _had_room(upper: Line, lower: Line, cell: list[Line], room: float) -> bool:
    """Whether the lower line's first word would have fitted. A list's indent takes from the room."""
    box = around(cell)
    is_ragged_left = any(line.left - box.left > _MAX_MISALIGNMENT_EM * line.size for line in cell)
    has_list = any(map(list_marker, cell))
    start = upper.left if is_ragged_left and not has_list else box.left
    return would_have_fitted(upper, lower, start + room)


def _is_set_apart(first: Line, upper: Line, lower: Line, tightest: float) -> bool:
    """Whether space, type or the end of a list shows a new paragraph after a full line."""
    pitch = lower.baseline - upper.baseline
    if ends_sentence(upper) and pitch > _MIN_PARAGRAPH_PITCH_EM * upper.size:
        return True
    if begins_in_lower_case(lower):
        return False
    if pitch - tightest > _MIN_PARAGRAPH_SPACE_EM * upper.size or not have_one_size(upper, lower):
        return True
    if first.is_bold and upper.is_bold and not any(word.style.is_bold for word in lower.words):
        return True
    if list_marker(lower) and (list_marker(first) or ends_clause(upper)):
        return True
    return is_bullet(list_marker(first)) and lower.left < first.left + _MAX_MISALIGNMENT_EM * lower.size


def _is_widest(line: Line, cell: list[Line]) -> bool:
    return line.width >= max(other.width for other in cell)
