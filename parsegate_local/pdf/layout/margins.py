"""Separate what stands in a page's margins from its text: line numbers, and running headers and footers."""

from __future__ import annotations

import re
from collections import Counter
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.lines import Line, are_level, bands
from parsegate_local.pdf.writing_systems import is_east_asian

_MARGIN_SHARE: Final = 0.125
"""Of the page's height. Headers and footers lie within a margin of about 3.5 cm."""
_MIN_CLEARANCE_EM: Final = 0.9
"""About an empty line, which sets a header or footer apart from the text."""
_MAX_MARGIN_ROWS: Final = 4
"""More rows without a gap are text that begins high on the page."""
_MAX_FIGURES: Final = 1
"""The page's number. With more numbers standing alone, the rows may be a table."""
_MIN_ORDERED_LINES: Final = 10
"""With fewer lines, the order of drawing has no middle to speak of."""
_EDGE_DRAWN_PARTS: Final = 5
"""A header or footer is drawn within the first or the last fifth of a page's lines."""
_SIZE_TOLERANCE_PT: Final = 0.5
"""Programs round one font size differently by less than this."""
_MAX_INDENT_EM: Final = 7.0
"""Double-spaced text indents its first lines by up to an inch."""
_PITCH_TOLERANCE: Final = 1.15
"""The gaps between the lines of one text vary by less than this factor."""

_MIN_LINE_NUMBERS: Final = 3
"""Fewer numbers show no step that repeats."""
_MAX_NUMBER_DIGITS: Final = 4
"""A manuscript may count its lines into the thousands."""
_MAX_STACKS: Final = 6
"""Bounds the work on a page of figures. Line numbers are among the leftmost stacks, or the only one."""
_LINE_NUMBER_STEPS: Final = frozenset({1, 5, 10})
_LINES_PER_EXCEPTION: Final = 8
"""One number in so many may be out of step or touch the text, as at a heading."""
_MAX_UNEVEN_PITCH_EM: Final = 0.2
"""The numbers on ruled paper are evenly spaced, apart from rounding."""
_MIN_RULED_LINES: Final = 10
"""A shorter, evenly spaced stack may be a list."""
_MAX_ROWS_PER_NUMBER: Final = 1.3
"""Headings are often not counted. Numbered paragraphs have several rows for each number."""
_MIN_MID_SENTENCE_SHARE: Final = 0.25
"""Of the numbered lines. In prose, most lines begin in the middle of a sentence, and in a list almost none."""
_MAX_CELL_WORDS: Final = 3
"""A line with no more words may be a table's cell, whatever its first letter."""
_FIGURE: Final = re.compile(r"\W*\d[\d.,]*\W*")


def without_line_numbers(lines: list[Line]) -> list[Line]:
    """Drop the numbers that count the lines of a bill, a pleading or a manuscript."""
    candidates = [line for line in lines if len(line.text) <= _MAX_NUMBER_DIGITS and line.text.isdecimal()]
    dropped: set[Line] = set()
    for stack in _stacks(candidates):
        if _counts_lines(stack, [line for line in lines if line not in stack]):
            dropped.update(stack)
    return [line for line in lines if line not in dropped]


def _stacks(numbers: list[Line]) -> list[list[Line]]:
    """Group numbers that stand below each other."""
    stacks: list[list[Line]] = []
    for number in sorted(numbers, key=lambda number: number.left):
        if (
            stacks
            and number.left < stacks[-1][-1].right
            and abs(number.size - stacks[-1][-1].size) < 2 * _SIZE_TOLERANCE_PT
        ):
            stacks[-1].append(number)
        else:
            stacks.append([number])
    return [sorted(stack, key=lambda line: line.top) for stack in stacks if len(stack) >= _MIN_LINE_NUMBERS][
        :_MAX_STACKS
    ]


def _counts_lines(stack: list[Line], others: list[Line]) -> bool:
    """Numbered paragraphs, notes and rows also count upwards, but each of them begins something."""
    steps = Counter(int(second.text) - int(first.text) for first, second in pairwise(stack))
    max_exceptions = len(stack) // _LINES_PER_EXCEPTION
    step, count = steps.most_common(1)[0]
    if step not in _LINE_NUMBER_STEPS or count < len(stack) - 1 - max_exceptions:
        return False
    box = around(stack)
    level = [line for line in others if line.shares_row(box)]
    if sum(line.shares_column(box) for line in level) > max_exceptions:
        return False
    beside = [_nearest(number, level) for number in stack]
    pitches = sorted(second.baseline - first.baseline for first, second in pairwise(stack))
    is_even = pitches[-1] - pitches[0] < _MAX_UNEVEN_PITCH_EM * stack[0].size
    if is_even and len(stack) >= _MIN_RULED_LINES and sum(line is None for line in beside) >= 2:
        return True  # ruled paper, which also numbers empty lines
    mid_sentence = sum(
        line is not None and line.text[0].islower() and len(line.words) > _MAX_CELL_WORDS for line in beside
    )
    has_every_line = step > 1 or len(bands(level)) <= _MAX_ROWS_PER_NUMBER * len(stack) + 1 or is_even
    return has_every_line and mid_sentence >= max(2, _MIN_MID_SENTENCE_SHARE * len(stack))


def _nearest(number: Line, lines: list[Line]) -> Line | None:
    level = (line for line in lines if are_level(number, line))
    return min(level, key=lambda line: max(line.left - number.right, number.left - line.right), default=None)


def split_margins(lines: list[Line], page: Box, body: Box) -> tuple[list[Line], list[Line], list[Line]]:
    """Return the lines of the header, the body and the footer. Those outside `body` are known to be running."""
    rows = bands(lines)
    margin = _MARGIN_SHARE * page.height
    in_header = _count_set_apart(rows, [around(row).top < margin for row in rows[:_MAX_MARGIN_ROWS]])
    upwards = rows[in_header:][::-1]
    near_foot = [around(row).bottom > page.bottom - margin for row in upwards[:_MAX_MARGIN_ROWS]]
    in_footer = _count_set_apart(upwards, near_foot)
    drawn = sorted(line.first_drawn for line in lines)
    if _is_drawn_amid(rows[:in_header], drawn):
        in_header = 0
    if _is_drawn_amid(upwards[:in_footer], drawn):
        in_footer = 0
    in_header = max(in_header, sum(row[0].middle < body.top for row in rows))
    in_footer = max(in_footer, sum(row[0].middle > body.bottom for row in rows))
    in_footer = min(in_footer, len(rows) - in_header)
    parts = (rows[:in_header], rows[in_header : len(rows) - in_footer], rows[len(rows) - in_footer :])
    header, main, footer = ([line for row in part for line in row] for part in parts)
    return header, main, footer


def possible_column_ends(header: list[Line], body: list[Line], footer: list[Line]) -> list[Line]:
    """Return the lines of a header that may begin a column instead, and those of a footer that may end one."""
    tops = [line for line in header if _may_begin_column(line, body)]
    bottoms = [line for line in footer if _may_end_column(line, body)]
    return [line for line in (*tops, *bottoms) if not _FIGURE.fullmatch(line.text)]


def _may_begin_column(line: Line, body: list[Line]) -> bool:
    """Whether a line is drawn after some of the body, and stands to the right of all that."""
    earlier = [other for other in body if other.first_drawn < line.first_drawn]
    return bool(earlier) and around(earlier).right < line.left


def _may_end_column(line: Line, body: list[Line]) -> bool:
    """Whether a line is drawn within the body, and all the rest of that stands to its right."""
    later = [other for other in body if other.first_drawn > line.first_drawn]
    return 0 < len(later) < len(body) and line.right < around(later).left


def _is_drawn_amid(rows: list[list[Line]], drawn: list[int]) -> bool:
    """Whether texts side by side are drawn far apart, one of them in the middle of the page's: they head columns."""
    lines = [line for row in rows for line in row]
    if len(lines) < 2 or len(drawn) < _MIN_ORDERED_LINES:
        return False
    early = drawn[len(drawn) // _EDGE_DRAWN_PARTS]
    late = drawn[-len(drawn) // _EDGE_DRAWN_PARTS]
    return any(early < line.first_drawn < late and not _FIGURE.fullmatch(line.text) for line in lines)


def _count_set_apart(rows: list[list[Line]], is_in_margin: list[bool]) -> int:
    """Return how many rows, from the edge inwards, come before the first clear gap and look like no table."""
    figures = 0
    for index, is_marginal in enumerate(is_in_margin[: len(rows) - 1]):
        figures += sum(_FIGURE.fullmatch(line.text) is not None for line in rows[index])
        if not is_marginal or figures > _MAX_FIGURES:
            break
        size = min(line.size for line in (*rows[index], *rows[index + 1]))
        if _gap(rows[index], rows[index + 1]) >= _MIN_CLEARANCE_EM * size:
            is_text = _is_double_spaced(rows[index : index + 3]) or _is_typed_alike(rows[: index + 2])
            return 0 if is_text else index + 1
    return 0


def _is_typed_alike(rows: list[list[Line]]) -> bool:
    """Whether rows are single lines in one monospaced type, like a listing with an empty line near the page's edge."""
    lines = [line for row in rows for line in row]
    if len(lines) > len(rows) or any(_FIGURE.fullmatch(line.text) or is_east_asian(line.text[-1]) for line in lines):
        return False
    return all(line.is_monospaced and abs(line.size - lines[0].size) < _SIZE_TOLERANCE_PT for line in lines)


def _gap(first: list[Line], second: list[Line]) -> float:
    return around(first).gap_down(around(second))


def _is_double_spaced(rows: list[list[Line]]) -> bool:
    """Whether the outermost of three rows is just one more line of the text."""
    if len(rows) < 3 or len(rows[0]) > 1:
        return False
    outer = rows[0][0]
    inner = min(rows[1], key=lambda line: line.left)
    is_aligned = abs(outer.left - inner.left) < _MAX_INDENT_EM * outer.size
    is_alike = is_aligned and abs(outer.size - inner.size) < _SIZE_TOLERANCE_PT
    return is_alike and _gap(rows[0], rows[1]) < _PITCH_TOLERANCE * _gap(rows[1], rows[2])
