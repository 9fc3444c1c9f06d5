"""Decide whether the wide gaps in the rows of one column are harmless, so that the rows can be read across."""

from __future__ import annotations

import re
from collections import Counter
from itertools import pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.layout.lines import Line

_MAX_SCRIPT_LETTERS: Final = 15
_MAX_LOOSE_EM: Final = 2.5
_MAX_TIGHT_PITCH_EM: Final = 1.5
_MIN_ALIGNED_ROWS: Final = 3
_MIN_ALIGNED_GAP_EM: Final = 0.4
_LEADER: Final = re.compile(r"(?:[.·…] ?){5}.*\w\W{0,2}$")
_TRAILING_NUMBERS: Final = re.compile(r"(?: [^\w\s]?\d(?:[\d.,]{0,15}\d)?[%)]?){2}$")


def is_loose(row: Line) -> bool:
    """Whether the row is words whose spaces are all about as wide, as in a justified line."""
    spaces = [b.left - a.right for a, b in pairwise(row.words) if not b.is_attached and a.left >= row.text_left]
    if len(spaces) < 2 or 2 * sum(map(str.isalpha, row.text)) < len(row.text):
        return False
    widest = max(spaces)
    return widest < _MAX_LOOSE_EM * row.size and widest < 1.5 * median(spaces) + 0.3 * row.size


def row_doubts(rows: list[Line]) -> set[Doubt]:
    """Return the doubts about reading these rows from left to right and from top to bottom."""
    doubts = set()
    for index, row in enumerate(rows):
        above = rows[index - 1] if index and _is_tight(rows[index - 1], row) else None
        below = rows[index + 1] if index + 1 < len(rows) and _is_tight(row, rows[index + 1]) else None
        if row.parts and not is_loose(row):
            doubts |= _gap_doubts(row, above, below)
    if any(first.shares_row(second) and not _is_below(first, second) for first, second in pairwise(rows)):
        doubts.add(Doubt.READING_ORDER)
    if any(map(_has_text_off_its_baseline, rows)):
        doubts.add(Doubt.READING_ORDER)
    if _has_figures_in_columns(rows) or _has_narrow_gutter(rows):
        doubts.add(Doubt.TABLE)
    return doubts


def _has_text_off_its_baseline(row: Line) -> bool:
    """More than a superscript's worth means that two lines have been taken for one."""
    off = (word for word in row.words if abs(word.baseline - row.baseline) > 0.1 * row.size)
    return sum(len(word.text) for word in off if word.text.isalpha() and len(word.text) > 3) > _MAX_SCRIPT_LETTERS


def _is_tight(upper: Line, lower: Line) -> bool:
    return lower.baseline - upper.baseline <= _MAX_TIGHT_PITCH_EM * max(upper.size, lower.size)


def _is_below(upper: Line, lower: Line) -> bool:
    return lower.baseline - upper.baseline > 0.7 * min(upper.size, lower.size) and upper.shares_column(lower)


def _gap_doubts(row: Line, above: Line | None, below: Line | None) -> set[Doubt]:
    """A gap is a mere space if the paragraph runs on beneath or above it. Otherwise its two sides may be two texts."""
    neighbours = [part for line in (above, below) if line for part in line.parts or [line]]
    open_gaps = [
        (left, right)
        for left, right in pairwise(row.parts)
        if right.left - left.right > 1.3 * row.size
        and not any(line.left < left.right and right.left < line.right for line in neighbours)
    ]
    if len(open_gaps) > 1:
        return {Doubt.TABLE}
    for left, right in open_gaps:
        left_wraps = below is not None and below.right < right.left
        right_began_above = above is not None and above.left > left.right
        is_drawn_apart = right.first_drawn > left.last_drawn + 1
        if left_wraps or right_began_above or is_drawn_apart:
            return {Doubt.READING_ORDER}
    return set()


def _has_figures_in_columns(rows: list[Line]) -> bool:
    """Whether rows end in several numbers, or in one after a line of dots, however narrow the gaps."""
    ends = [row.text[-80:] for row in rows if row.width < 60 * row.size or "..." in row.text.replace(" ", "")]
    in_figures = [bool(_LEADER.search(end) or _TRAILING_NUMBERS.search(end)) for end in ends]
    return any(all(in_figures[start : start + 3]) for start in range(len(ends) - 2))


def _has_narrow_gutter(rows: list[Line]) -> bool:
    """Whether words in successive rows start at exactly one place, each after a gap wider than the row's spaces."""
    streaks: Counter[int] = Counter()
    for row in rows:
        gaps = [(b.left - a.right, b.left) for a, b in pairwise(row.words) if a.left >= row.text_left]
        spaces = [gap for gap, _ in gaps if gap > 0.1 * row.size]
        if not spaces or row.is_monospaced:
            streaks.clear()
            continue
        least = max(_MIN_ALIGNED_GAP_EM * row.size, 1.4 * min(spaces))
        starts = {round(2 * left) for gap, left in gaps if gap > least and left - row.left > 4 * row.size}
        streaks = Counter({start: streaks[start] + 1 for start in starts})
        if max(streaks.values(), default=0) >= _MIN_ALIGNED_ROWS:
            return True
    return False
