"""Divides a sheet into its tables and the titles around them, so that each table has its own header.

An empty row may end a table, or only set off a total or a group of rows. The kinds of values after it decide.
"""

from __future__ import annotations

import re
from itertools import groupby
from typing import Final, Literal

from parsegate_local.caveats import Caveat, note_caveat

Rows = list[list[str]]
_Kind = Literal["", "text", "year", "number"]

_SAMPLE_ROWS: Final = 10
_MAX_LABEL_WORDS: Final = 2
_NUMBER: Final = re.compile(r"[\W_]*+(?:[A-Z]{3} ?)?\d")
"""Also an amount, a date or a measure."""
_YEAR: Final = re.compile(r"(?:19|20)\d\d")
_NO_VALUE: Final = frozenset({"", "-", "–", "—", "n/a", "tbd"})


def split_sheet(rows: Rows) -> list[str | Rows]:
    """Return the texts and tables of a sheet, from top to bottom. A table without a header begins with an empty row."""
    parts: list[str | Rows] = []
    table: Rows = []
    single: Rows = []  # rows with one text, which are titles unless the table goes on after them
    for is_filled, rows_together in groupby(rows, any):
        group = list(rows_together) if is_filled else []
        start = next((index for index, row in enumerate(group) if not _is_single_text(row)), len(group))
        if 0 < start < len(group) and _names_column(group[start - 1], group[start]):
            start -= 1
        single += group[:start]
        group = group[start:]
        if not group:
            continue
        if table and not _begins_table(group, table):
            table += single + group
        elif max(map(_count_cells, group)) > 1:
            parts += map("".join, single)
            table = [[], *group] if single and _begins_with_data(group) else group
            parts.append(table)
        else:
            table = single + group
            parts.append(table)
        single = []
    if not table:
        return [single]
    return [*parts, *map("".join, single)]


def _is_single_text(row: list[str]) -> bool:
    text = "".join(row)
    return _count_cells(row) == 1 and (_kind(text) == "text" or len(text.split()) > _MAX_LABEL_WORDS)


def _names_column(row: list[str], below: list[str]) -> bool:
    """Whether a single text belongs to its column, unlike a title, which is at the left or has several words."""
    (column,) = _columns([row])
    is_label = len(row[column].split()) <= _MAX_LABEL_WORDS or _kind(_cell(below, column)) == "number"
    return is_label and column > min(_columns([below]))


def _begins_with_data(group: Rows) -> bool:
    pairs = zip(*group[:2], strict=False)
    return any(_kind(cell) == "number" and all(_kind(other) == "number" for other in below) for cell, *below in pairs)


def _begins_table(group: Rows, table: Rows) -> bool:
    """Whether rows that follow an empty one have a header of their own."""
    first, *others = group[:_SAMPLE_ROWS]
    if not others or max(map(_count_cells, group)) < 2:
        return False
    body = table[max(1, len(table) - _SAMPLE_ROWS) :]
    kinds = {column: kind for column, kind in enumerate(map(_kind, first)) if kind}
    above = {column: {_kind(_cell(row, column)) for row in body} - {""} for column in kinds}
    if not _columns([first]) <= _columns([table[0], *body]) and "number" not in kinds.values():
        return True
    changed = [kind for column, kind in kinds.items() if above[column] and kind not in above[column]]
    labels = len(changed) - changed.count("number")
    values = sum(kind == "number" or (kind == "year" and kind in above[column]) for column, kind in kinds.items())
    if labels or values or not body:
        return labels > values
    if any(first[column] == _cell(row, column) for column in kinds for row in body):
        return False
    for column, kind in kinds.items():
        below = {_kind(_cell(row, column)) for row in others} - {""}
        if below and kind not in below:
            return True
    if first == table[0] or not _columns(group[:_SAMPLE_ROWS]) >= _columns(table[:1]):
        return True
    if not any(first[column] == _cell(row, column) for column in kinds for row in others):
        note_caveat(
            Caveat.UNCERTAIN_LAYOUT,
            "Rows after an empty one were added to the table above them, although they may be a table of their own.",
        )
    return False


def _kind(cell: str) -> _Kind:
    if _YEAR.fullmatch(cell):
        return "year"
    if _NUMBER.match(cell):
        return "number"
    return "" if cell.lower() in _NO_VALUE else "text"


def _cell(row: list[str], column: int) -> str:
    return row[column] if column < len(row) else ""


def _columns(rows: Rows) -> set[int]:
    return {column for row in rows for column, cell in enumerate(row) if cell}


def _count_cells(row: list[str]) -> int:
    return len(row) - row.count("")
