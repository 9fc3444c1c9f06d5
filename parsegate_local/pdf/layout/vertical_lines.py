"""Notice East Asian text that runs from top to bottom. Its letters stand upright, so they are read like any others."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.blocks import Block, Table, blocks_of
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.words import Word
from parsegate_local.pdf.writing_systems import is_east_asian

_PITCH_EM: Final = (0.5, 1.6)
"""From one letter to the next. It is 1 em, but a title may be spaced out, and a small kana or a stop is shifted."""
_MAX_SHIFT_EM: Final = 0.7
"""Sideways, between two letters of a line. Some programs move a stop to the corner of its square."""


def has_misread_vertical_lines(parts: Sequence[Block | Table]) -> bool:
    """Whether the letters of a vertical line are out of order. Each cell of a table is judged by itself."""
    running_text = [line for block in blocks_of(parts) for line in block.lines]
    cells = [cell for part in parts if isinstance(part, Table) for row in part.rows for cell in row]
    return any(map(_is_misread, [running_text, *cells]))


def _is_misread(lines: list[Line]) -> bool:
    words = [word for line in lines for word in line.words]
    vertical_lines = _vertical_lines(words)
    if not vertical_lines:
        return False
    places = {word: place for place, word in enumerate(words)}
    is_interleaved = any(
        places[lower] != places[upper] + 1 for line in vertical_lines for upper, lower in pairwise(line)
    )
    # Lines that are far enough apart are read one by one, but from left to right, which is backwards.
    boxes = sorted(map(around, vertical_lines), key=lambda box: box.top)
    return is_interleaved or any(first.shares_row(second) for first, second in pairwise(boxes))


def _vertical_lines(words: list[Word]) -> list[list[Word]]:
    """Find the letters that were drawn one below the other. A table is drawn row by row, so its column is no line."""
    letters = [word for word in words if len(word.text) == 1 and is_east_asian(word.text)]
    stacks = group_neighbours(sorted(letters, key=lambda word: word.order), _is_next_below)
    return [stack for stack in stacks if len(stack) > 1]


def _is_next_below(upper: Word, lower: Word) -> bool:
    closest, widest = _PITCH_EM
    pitch_em = (lower.baseline - upper.baseline) / upper.size
    is_aligned = abs(lower.centre - upper.centre) < _MAX_SHIFT_EM * upper.size
    return lower.order == upper.order + 1 and is_aligned and closest < pitch_em < widest
