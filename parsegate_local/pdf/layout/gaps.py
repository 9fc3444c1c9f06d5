"""Decide whether the wide gaps in the rows of one column are harmless, so that the rows can be read across."""

import re
from collections import Counter
from itertools import pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.paragraphs import ends_clause, list_marker
from parsegate_local.pdf.layout.spaces import MIN_SPACE_EM

_MIN_OFF_BASELINE_EM: Final = 0.1
"""Fonts of one line may differ by less."""
_MAX_SCRIPT_LETTERS: Final = 15
"""Of the whole words that one line may have as superscripts or subscripts."""
_MAX_SCRIPT_WORD_LETTERS: Final = 3
"""Such short ones, like "th" and "max", are not counted."""
_MAX_LOOSE_EM: Final = 2.5
"""The widest space of a justified line in a narrow column."""
_LOOSE_TOLERANCE: Final = 1.5
_LOOSE_SLACK_EM: Final = 0.3
"""The space after a sentence is wider than the others by up to this factor, and this much more."""
_MAX_TIGHT_PITCH_EM: Final = 1.5
"""Between the baselines of single-spaced lines."""
_MAX_CLAUSE_PITCH_EM: Final = 2.0
"""Between those of one clause, which may be spaced more widely."""
_MAX_MISALIGNMENT_EM: Final = 0.3
_MIN_FULL_SHARE: Final = 0.8
"""Of the column's width. A line that wraps is at least this long."""
_MIN_PITCH_EM: Final = 0.7
"""Lines that are closer are printed into each other."""
_MIN_OPEN_GAP_EM: Final = 1.3
"""Wider than an em space or two typed spaces, which may stand within a sentence."""
_MAX_FIGURES_ROW_EM: Final = 60.0
"""A longer row that ends in numbers is a line of prose in small print."""
_END_CHARACTERS: Final = 80
_MIN_ALIGNED_ROWS: Final = 3
"""Two rows often line up by chance."""
_MIN_ALIGNED_GAP_EM: Final = 0.4
_MIN_ALIGNED_GAP_RATIO: Final = 1.4
"""A gap between cells is wider than a usual space, and this many times the narrowest space of its row."""
_MIN_FIRST_CELL_EM: Final = 4.0
"""Nearer to the start of a row, an aligned gap follows the number of a list's item."""
_LEADER: Final = re.compile(r"(?:[.·…] ?){5}.*\w\W{0,2}$")
_TRAILING_NUMBERS: Final = re.compile(r"(?: [^\w\s]?\d(?:[\d.,]{0,15}\d)?[%)]?){2}$")


def is_loose(row: Line) -> bool:
    """Whether the row is words whose spaces are all about as wide, as in a justified line."""
    spaces = [b.left - a.right for a, b in pairwise(row.words) if not b.is_attached and a.left >= row.text_left]
    if len(spaces) < 2 or 2 * sum(map(str.isalpha, row.text)) < len(row.text):
        return False
    widest = max(spaces)
    return widest < _MAX_LOOSE_EM * row.size and widest < _LOOSE_TOLERANCE * median(spaces) + _LOOSE_SLACK_EM * row.size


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
    if any(map(_has_text_off_its_baseline, rows)) or _has_marker_in_sentence(rows):
        doubts.add(Doubt.READING_ORDER)
    if _has_figures_in_columns(rows) or _has_narrow_gutter(rows):
        doubts.add(Doubt.TABLE)
    return doubts


def _has_marker_in_sentence(rows: list[Line]) -> bool:
    """Whether a number or bullet stands beside a later line of its clause, as in a cell that is aligned at its foot."""
    right = max((row.right for row in rows), default=0.0)
    is_marked = False
    for upper, lower in pairwise(rows):
        is_close = lower.baseline - upper.baseline < _MAX_CLAUSE_PITCH_EM * lower.size
        is_full = upper.width > _MIN_FULL_SHARE * (right - upper.left)
        is_marked |= bool(upper.marker or list_marker(upper))
        if lower.marker and not is_marked and is_close and is_full and not ends_clause(upper):
            # A number that begins a loose line of a paragraph looks like a marker too.
            shift = min(abs(upper.left - lower.text_left), abs(upper.left - lower.left))
            is_aligned = shift < _MAX_MISALIGNMENT_EM * lower.size
            if is_aligned and upper.size == lower.size and upper.is_bold == lower.is_bold:
                return True
        is_marked &= is_close
    return False


def _has_text_off_its_baseline(row: Line) -> bool:
    """Whether a row has more raised or lowered text than a superscript explains.

    Two lines have then been taken for one.
    """
    off = (word for word in row.words if abs(word.baseline - row.baseline) > _MIN_OFF_BASELINE_EM * row.size)
    return (
        sum(len(word.text) for word in off if word.text.isalpha() and len(word.text) > _MAX_SCRIPT_WORD_LETTERS)
        > _MAX_SCRIPT_LETTERS
    )


def _is_tight(upper: Line, lower: Line) -> bool:
    return lower.baseline - upper.baseline <= _MAX_TIGHT_PITCH_EM * max(upper.size, lower.size)


def _is_below(upper: Line, lower: Line) -> bool:
    return lower.baseline - upper.baseline > _MIN_PITCH_EM * min(upper.size, lower.size) and upper.shares_column(lower)


def _gap_doubts(row: Line, above: Line | None, below: Line | None) -> set[Doubt]:
    """The doubts that a row's wide gaps raise.

    A gap is a mere space if the paragraph runs on beneath or above it. Otherwise its two sides may be two texts.
    """
    neighbours = [part for line in (above, below) if line for part in line.parts or [line]]
    open_gaps = [
        (left, right)
        for left, right in pairwise(row.parts)
        if right.left - left.right > _MIN_OPEN_GAP_EM * row.size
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
    ends = [
        row.text[-_END_CHARACTERS:]
        for row in rows
        if row.width < _MAX_FIGURES_ROW_EM * row.size or "..." in row.text.replace(" ", "")
    ]
    in_figures = [bool(_LEADER.search(end) or _TRAILING_NUMBERS.search(end)) for end in ends]
    return any(all(in_figures[start : start + _MIN_ALIGNED_ROWS]) for start in range(len(ends) - _MIN_ALIGNED_ROWS + 1))


def _has_narrow_gutter(rows: list[Line]) -> bool:
    """Whether words in successive rows start at exactly one place, each after a gap wider than the row's spaces."""
    streaks: Counter[int] = Counter()
    for row in rows:
        gaps = [(b.left - a.right, b.left) for a, b in pairwise(row.words) if a.left >= row.text_left]
        spaces = [gap for gap, _ in gaps if gap > MIN_SPACE_EM * row.size]
        if not spaces or row.is_monospaced:
            streaks.clear()
            continue
        least = max(_MIN_ALIGNED_GAP_EM * row.size, _MIN_ALIGNED_GAP_RATIO * min(spaces))
        starts = {
            round(2 * left) for gap, left in gaps if gap > least and left - row.left > _MIN_FIRST_CELL_EM * row.size
        }
        streaks = Counter({start: streaks[start] + 1 for start in starts})
        if max(streaks.values(), default=0) >= _MIN_ALIGNED_ROWS:
            return True
    return False
