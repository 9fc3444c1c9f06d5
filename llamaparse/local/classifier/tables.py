"""Find tables, with or without ruling lines."""

from __future__ import annotations

from typing import Final

from llamaparse.local.pdf.blocks import page_blocks
from llamaparse.local.pdf.engine import Layout
from llamaparse.local.pdf.rows import Cell, Row, has_leader, is_contents, without_markers

_MAX_SHORT_WIDTH: Final = 9.0
"""In line heights: about four words. The lines of a column of prose are longer."""
_MIN_ROWS: Final = 3
_MIN_WIDE_ROW_CELLS: Final = 3
_MAX_ROWS_APART: Final = 8
"""A neighbouring cell may wrap over this many lines."""


def has_detected_table(layout: Layout) -> bool:
    """Whether liteparse found a grid of rules, or a table that is neither numbered clauses nor a table of contents."""
    signals = layout.complexity.layout if layout.complexity else None
    if signals is None or signals.ruled_table_count:
        return True
    return any(block.kind in {"table", "grid_fallback"} for block in page_blocks(layout))


def has_aligned_cells(layout: Layout, rows: list[Row]) -> bool:
    """Whether text lines up like a table. liteparse misses many without rules, and reads them column by column."""
    if is_contents(layout, rows):
        return False
    if sum(has_leader(row) and row[-1].text[-1].isalnum() for row in rows) >= _MIN_ROWS:
        return True
    rows = list(map(without_markers, rows))
    return any(_starts_column(cell, rows, index) for index, row in enumerate(rows) if len(row) > 1 for cell in row)


def _is_short(cell: Cell) -> bool:
    return cell.width < _MAX_SHORT_WIDTH * cell.height


def _is_running_text(cells: Row, row: Row) -> bool:
    """Whether `cells` are a line of prose: alone, or long, or the middle of a sentence in a narrow sidebar."""
    if len(row) == 1 or not all(map(_is_short, cells)):
        return True
    text = cells[0].text
    return len(row) == 2 and not all(map(_is_short, row)) and text[0].islower() and " " in text


def _starts_column(first: Cell, rows: list[Row], start: int) -> bool:
    """Whether short cells stand below each other, each with other text beside it. Two wide rows are enough."""
    found: list[Row] = []
    last = start
    for index in range(start, len(rows)):
        row = rows[index]
        below = [cell for cell in row if cell.shares_column(first)]
        if index - last > _MAX_ROWS_APART or (below and _is_running_text(below, row)):
            break
        if below:
            found.append(row)
            last = index
        if len(found) >= _MIN_ROWS or sum(sum(map(_is_short, row)) >= _MIN_WIDE_ROW_CELLS for row in found) > 1:
            return True
    return False
