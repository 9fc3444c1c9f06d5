"""Find tables, with or without ruling lines."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from itertools import pairwise
from statistics import median
from typing import Final

from llamaparse.local.pdf.blocks import page_blocks
from llamaparse.local.pdf.engine import Layout
from llamaparse.local.pdf.rows import Box, Cell, Row, has_leader, is_contents, without_markers

_MAX_SHORT_WIDTH: Final = 9.0
"""In line heights: about four words. The lines of a column of prose are longer."""
_MIN_ROWS: Final = 3
_MIN_WIDE_ROW_CELLS: Final = 3
_MAX_ROWS_APART: Final = 8
"""A neighbouring cell may wrap over this many lines."""
_MIN_ROW_SPACING: Final = 0.2
"""In line heights, on top of the usual space between lines."""
_MAX_CELL_LINES: Final = 5
_MIN_RULE_PT: Final = 30.0
_AMOUNT: Final = re.compile(r"[^\w\s]{0,2} ?\d[\d.,' ]*[.,]\d+ ?[^\w\s]{0,2}")
_TRAILING_NUMBERS: Final = re.compile(r"(?: [^\w\s]?\d(?:[\d.,]{0,15}\d)?[%)]?){2}$")


def has_detected_table(layout: Layout) -> bool:
    """Whether liteparse found a grid of rules, or a table that is neither numbered clauses nor a table of contents."""
    signals = layout.complexity.layout if layout.complexity else None
    if signals is None or signals.ruled_table_count:
        return True
    return any(block.kind in {"table", "grid_fallback"} for block in page_blocks(layout))


def has_aligned_cells(layout: Layout, rows: list[Row], rules: Sequence[Box]) -> bool:
    """Whether text lines up like a table. liteparse misses many without rules, and reads them column by column."""
    if is_contents(layout, rows):
        return False
    if sum(map(_ends_in_figures, rows)) >= _MIN_ROWS:
        return True
    rows = list(map(without_markers, rows))
    if _has_row_rules(rows, rules) or _has_row_spacing(rows):
        return True
    return any(_starts_column(cell, rows, index) for index, row in enumerate(rows) if len(row) > 1 for cell in row)


def _ends_in_figures(row: Row) -> bool:
    last = row[-1].text
    return (has_leader(row) and last[-1].isalnum()) or _TRAILING_NUMBERS.search(last) is not None


def _has_row_rules(rows: list[Row], rules: Sequence[Box]) -> bool:
    """Whether equally long horizontal rules have columns of text between them."""
    levels: defaultdict[tuple[int, int], set[int]] = defaultdict(set)
    for rule in rules:
        if rule.width >= _MIN_RULE_PT:
            levels[round(rule.left), round(rule.right)].add(round(rule.middle))
    split = [row[0].middle for row in rows if len(row) > 1]
    stacks = (sorted(stack) for stack in levels.values())
    return any(sum(any(a < y < b for y in split) for a, b in pairwise(stack)) > 1 for stack in stacks)


def _has_row_spacing(rows: list[Row]) -> bool:
    """Whether columns of long text begin their paragraphs side by side. Columns of prose do so only by chance."""
    edges = Counter(round(row[1].left) for row in rows if len(row) > 1)
    split = [index for index, row in enumerate(rows) if len(row) > 1 and edges[round(row[1].left)] >= _MIN_ROWS]
    if len(split) < 2 * _MIN_ROWS:
        return False
    spaces = [[_space_above(cell, rows, index) for cell in rows[index]] for index in split]
    limit = median(space for row in spaces for space in row) + _MIN_ROW_SPACING
    together, alone = sum(min(row) > limit for row in spaces), sum(min(row) <= limit < max(row) for row in spaces)
    return together >= max(_MIN_ROWS, len(split) / _MAX_CELL_LINES, 2 * alone)


def _space_above(cell: Cell, rows: list[Row], index: int) -> float:
    """In line heights."""
    above = (other for row in rows[max(index - _MAX_ROWS_APART, 0) : index] for other in row)
    return (cell.top - max((other.bottom for other in above if other.shares_column(cell)), default=0)) / cell.height


def _is_short(cell: Cell) -> bool:
    return cell.width < _MAX_SHORT_WIDTH * cell.height


def _is_running_text(cells: Row, row: Row) -> bool:
    """Whether `cells` are a line of prose: alone, or long, or the middle of a sentence in a narrow sidebar."""
    if len(row) == 1 or not all(map(_is_short, cells)):
        return True
    text = cells[0].text
    return len(row) == 2 and not all(map(_is_short, row)) and text[0].islower() and " " in text


def _starts_column(first: Cell, rows: list[Row], start: int) -> bool:
    """Whether short cells stand below each other, each beside other text. Two amounts or wide rows are enough."""
    found: list[Row] = []
    last = start
    for index in range(start, len(rows)):
        row = rows[index]
        below = [cell for cell in row if cell.shares_column(first)]
        if index - last > _MAX_ROWS_APART or (below and _is_running_text(below, row)):
            break
        if below:
            if found and _AMOUNT.fullmatch(first.text) and _AMOUNT.fullmatch(below[0].text):
                return True
            found.append(row)
            last = index
        if len(found) >= _MIN_ROWS or sum(sum(map(_is_short, row)) >= _MIN_WIDE_ROW_CELLS for row in found) > 1:
            return True
    return False
