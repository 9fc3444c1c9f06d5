"""Separate what stands in a page's margins from its text: line numbers, and running headers and footers."""

from __future__ import annotations

import re
from collections import Counter
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.lines import Line, are_level, bands

_MARGIN_SHARE: Final = 0.125
_MIN_CLEARANCE_EM: Final = 0.9
_MAX_MARGIN_ROWS: Final = 4
_MIN_LINE_NUMBERS: Final = 3
_MIN_MID_SENTENCE_SHARE: Final = 0.25
_FIGURE: Final = re.compile(r"\W*\d[\d.,]*\W*")


def without_line_numbers(lines: list[Line]) -> list[Line]:
    """Drop the numbers that count the lines of a bill, a pleading or a manuscript."""
    candidates = [line for line in lines if len(line.text) <= 4 and line.text.isdecimal()]
    dropped: set[Line] = set()
    for stack in _stacks(candidates):
        if _counts_lines(stack, [line for line in lines if line not in stack]):
            dropped.update(stack)
    return [line for line in lines if line not in dropped]


def _stacks(numbers: list[Line]) -> list[list[Line]]:
    """Group numbers that stand below each other."""
    stacks: list[list[Line]] = []
    for number in sorted(numbers, key=lambda number: number.left):
        if stacks and number.left < stacks[-1][-1].right and abs(number.size - stacks[-1][-1].size) < 1:
            stacks[-1].append(number)
        else:
            stacks.append([number])
    return [sorted(stack, key=lambda line: line.top) for stack in stacks if len(stack) >= _MIN_LINE_NUMBERS][:6]


def _counts_lines(stack: list[Line], others: list[Line]) -> bool:
    """Numbered paragraphs, notes and rows also count upwards, but each of them begins something."""
    steps = Counter(int(second.text) - int(first.text) for first, second in pairwise(stack))
    step, count = steps.most_common(1)[0]
    if step not in {1, 5, 10} or count < len(stack) - 1 - len(stack) // 8:
        return False
    box = around(stack)
    level = [line for line in others if line.shares_row(box)]
    if sum(line.shares_column(box) for line in level) > len(stack) // 8:
        return False
    beside = [_nearest(number, level) for number in stack]
    pitches = sorted(second.baseline - first.baseline for first, second in pairwise(stack))
    is_even = pitches[-1] - pitches[0] < 0.2 * stack[0].size
    if is_even and len(stack) >= 10 and sum(line is None for line in beside) >= 2:
        return True  # ruled paper, which also numbers empty lines
    mid_sentence = sum(line is not None and line.text[0].islower() and len(line.words) > 3 for line in beside)
    has_every_line = step > 1 or len(bands(level)) <= 1.3 * len(stack) + 1 or is_even
    return has_every_line and mid_sentence >= max(2, _MIN_MID_SENTENCE_SHARE * len(stack))


def _nearest(number: Line, lines: list[Line]) -> Line | None:
    level = (line for line in lines if are_level(number, line))
    return min(level, key=lambda line: max(line.left - number.right, number.left - line.right), default=None)


def split_margins(lines: list[Line], page: Box) -> tuple[list[Line], list[Line], list[Line]]:
    """Return the lines of the header, the body and the footer."""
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
    parts = (rows[:in_header], rows[in_header : len(rows) - in_footer], rows[len(rows) - in_footer :])
    header, body, footer = ([line for row in part for line in row] for part in parts)
    return header, body, footer


def _is_drawn_amid(rows: list[list[Line]], drawn: list[int]) -> bool:
    """Whether texts side by side are drawn far apart, one of them in the middle of the page's: they head columns."""
    lines = [line for row in rows for line in row]
    if len(lines) < 2 or len(drawn) < 10:
        return False
    early, late = drawn[len(drawn) // 5], drawn[-len(drawn) // 5]
    return any(early < line.first_drawn < late and not _FIGURE.fullmatch(line.text) for line in lines)


def _count_set_apart(rows: list[list[Line]], is_in_margin: list[bool]) -> int:
    """Return how many rows, from the edge inwards, come before the first clear gap and look like no table."""
    figures = 0
    for index, is_marginal in enumerate(is_in_margin[: len(rows) - 1]):
        figures += sum(_FIGURE.fullmatch(line.text) is not None for line in rows[index])
        if not is_marginal or figures > 1:
            break
        size = min(line.size for line in (*rows[index], *rows[index + 1]))
        if _gap(rows[index], rows[index + 1]) >= _MIN_CLEARANCE_EM * size:
            return 0 if _is_double_spaced(rows[index : index + 3]) else index + 1
    return 0


def _gap(first: list[Line], second: list[Line]) -> float:
    one, other = around(first), around(second)
    return max(other.top - one.bottom, one.top - other.bottom)


def _is_double_spaced(rows: list[list[Line]]) -> bool:
    """Whether the outermost of three rows is just one more line of the text."""
    if len(rows) < 3 or len(rows[0]) > 1:
        return False
    outer, inner = rows[0][0], min(rows[1], key=lambda line: line.left)
    is_alike = abs(outer.size - inner.size) < 0.5 and abs(outer.left - inner.left) < 7 * outer.size
    return is_alike and _gap(rows[0], rows[1]) < 1.15 * _gap(rows[1], rows[2])
