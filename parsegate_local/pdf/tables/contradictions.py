"""The signs that a table's cells are not those that the page shows."""

from itertools import pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.gaps import is_loose
from parsegate_local.pdf.layout.lines import Line, are_level
from parsegate_local.pdf.tables.phrases import is_amount, phrases_of

_MAX_SPACE_EM: Final = 0.4
"""Texts that are closer are one phrase, unless they are the aligned cells of a crowded table."""
_MAX_MONOSPACED_SPACE_EM: Final = 0.7
_MAX_MISALIGNMENT_EM: Final = 0.1
_MIN_COLUMN_GAP_EM: Final = 1.3
"""Wider than an em space or two typed spaces, which may stand within a cell."""
_MIN_LEVEL_LABELS: Final = 3
"""Two lines of a merged cell are often level with two rows by chance."""
_MIN_NEARER_EM: Final = 0.15
"""Evenly spaced lines differ by less."""


def is_contradicted(table: Table) -> bool:
    """Whether the places of a table's words show that some are in the wrong row or column."""
    if table.rules:
        # Rules vouch for the edges that they draw, so only missing ones can mislead.
        return (
            any(map(_has_level_stacks, table.rows[1:] or table.rows))
            or sum(map(_has_amount_after_gap, table.lines)) > 1
            or _has_labels_of_later_rows(table)
        )
    return (
        any(map(_has_level_stacks, table.rows))
        or any(map(_has_several_columns, table.lines))
        or _has_cut_phrase(table)
        or _has_line_of_later_row(table)
        or _has_phrase_in_other_column(table)
    )


def column_cores(table: Table) -> list[Box | None]:
    """Return the usual extent of each column's cells, or None for an empty column."""
    cores: list[Box | None] = []
    for column in zip(*table.rows, strict=True):
        boxes = [around(cell) for cell in column if cell]
        if boxes:
            left = median(box.left for box in boxes)
            right = median(box.right for box in boxes)
            cores.append(Box(left, table.top, right, table.bottom))
        else:
            cores.append(None)
    return cores


def _is_stack(cell: list[Line]) -> bool:
    """Whether a cell has several amounts. One in brackets, such as a margin of error, belongs to the one above."""
    return sum(is_amount(line) and not line.text.startswith(("(", "[")) for line in cell) > 1


def _has_level_stacks(row: list[list[Line]]) -> bool:
    """Whether a row holds several: it has stacks of amounts side by side."""
    return sum(map(_is_stack, row)) > 1


def _has_labels_of_later_rows(table: Table) -> bool:
    """Whether a merged cell has a line for each of several rows. A wrapped text would go on in lower case."""
    starts = [next((cell[0] for cell in row if cell), None) for row in table.rows]
    for index, row in enumerate(table.rows):
        for cell in row:
            labels = [line for line in cell[1:] if not line.text[0].islower()]
            later = list(filter(None, starts[index + 1 : index + len(cell)]))
            level = sum(any(_share_baseline(label, start) for start in later) for label in labels)
            if level >= _MIN_LEVEL_LABELS and 2 * level > len(cell):
                return True
    return False


def _share_baseline(first: Line, second: Line) -> bool:
    return abs(first.baseline - second.baseline) < _MIN_NEARER_EM * first.size


def _has_amount_after_gap(line: Line) -> bool:
    return _has_several_columns(line) and is_amount(phrases_of([line])[-1])


def _has_several_columns(line: Line) -> bool:
    """Whether a cell's line has two texts. A currency sign or a bullet may stand apart from its own."""
    if is_loose(line):
        return False
    texts = [phrase for phrase in phrases_of([line]) if any(map(str.isalnum, phrase.text))]
    for left, right in pairwise(texts):
        is_wide = right.left - left.right > _MIN_COLUMN_GAP_EM * line.size
        is_margin_of_error = left.text.endswith("±") or right.text.startswith(("(", "[", "±"))
        if is_wide or (is_amount(left) and is_amount(right) and not is_margin_of_error):
            return True
    return False


def _has_cut_phrase(table: Table) -> bool:
    columns = [[line for cell in column for line in cell] for column in zip(*table.rows, strict=True)]
    for row in table.rows:
        filled = [(cell, column) for cell, column in zip(row, columns, strict=True) if cell]
        for (left_cell, _), (right_cell, column) in pairwise(filled):
            for line in right_cell:
                if any(_runs_into(before, line) for before in left_cell) and not _is_aligned(line, column):
                    return True
    return False


def _runs_into(left: Line, right: Line) -> bool:
    space_em = _MAX_MONOSPACED_SPACE_EM if left.is_monospaced and right.is_monospaced else _MAX_SPACE_EM
    return are_level(left, right) and right.left - left.right < space_em * right.size


def _is_aligned(line: Line, column: list[Line]) -> bool:
    """Whether a line starts, ends or is centred where most of its column is."""
    tolerance = _MAX_MISALIGNMENT_EM * line.size
    shifts = [
        min(abs(line.left - other.left), abs(line.right - other.right), abs(line.centre - other.centre))
        for other in column
        if other is not line
    ]
    return 2 * sum(shift < tolerance for shift in shifts) > len(shifts)


def _has_line_of_later_row(table: Table) -> bool:
    """Whether a cell's last line is level with the next row, or nearer to that than to the line above it."""
    for row, following in pairwise(table.rows):
        start = min((cell[0].baseline for cell in following if cell), default=table.bottom)
        for cell in filter(None, row):
            last = cell[-1]
            distance = start - last.baseline
            pitch = last.baseline - cell[-2].baseline if len(cell) > 1 else 0.0
            if distance < _MIN_NEARER_EM * last.size or distance < pitch - _MIN_NEARER_EM * last.size:
                return True
    return False


def _has_phrase_in_other_column(table: Table) -> bool:
    """Whether one printed column became two, or a phrase stands in another column than its cell's."""
    cores = column_cores(table)
    filled = list(filter(None, cores))
    if any(left.right > right.centre or right.left < left.centre for left, right in pairwise(filled)):
        return True
    for row in table.rows:
        for cell, core in zip(row, cores, strict=True):
            for phrase in phrases_of(line for line in cell if not is_loose(line)):
                if core and not phrase.shares_column(core) and any(map(phrase.shares_column, filled)):
                    return True
    return False
