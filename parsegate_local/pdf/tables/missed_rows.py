"""Add to a sound table the header and the last rows that were left outside it, if their columns are beyond doubt."""

from collections.abc import Collection
from itertools import pairwise
from math import inf
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.grids import cell_lines
from parsegate_local.pdf.layout.lines import Line, level_groups
from parsegate_local.pdf.tables.contradictions import column_cores
from parsegate_local.pdf.tables.phrases import is_amount, phrases_of, words_of

_MIN_OVERLAP_SHARE: Final = 0.25
"""Of a title's width. With less, it only juts into the space beside the next column."""
_MAX_MISALIGNMENT_EM: Final = 0.1

_Row = list[list[Line]]
_Titles = dict[range, list[Line]]
"""The lines of each title, by the columns that it stands over."""


def with_missed_rows(table: Table, missed: Collection[Line]) -> Table | None:
    """Return the table with these lines in it. None if any of them has no sure place."""
    columns = list(filter(None, column_cores(table)))
    above = level_groups(phrases_of(line for line in missed if line.middle < table.top))
    below = level_groups(phrases_of(line for line in missed if line.middle > table.bottom))
    is_any_beside = any(table.top <= line.middle <= table.bottom for line in missed)
    if is_any_beside or len(columns) < max(len(table.rows[0]), 2):
        return None
    header = _header(above, columns) if above else []
    if header is None or not all(_is_full_row(row, columns) for row in below):
        return None
    box = around([table, *missed])
    last_rows = [[[phrase] for phrase in row] for row in below]
    return Table(box.left, box.top, box.right, box.bottom, [*header, *table.rows, *last_rows])


def _span(phrase: Line, columns: list[Box]) -> range:
    """Return the columns that a phrase stands over. Unless it is flush with one, each has half the space beside it."""
    places = [place for place, column in enumerate(columns) if phrase.shares_column(column)]
    if len(places) == 1 and _is_flush(phrase, columns[places[0]]):
        return range(places[0], places[0] + 1)
    borders = [-inf, *((left.right + right.left) / 2 for left, right in pairwise(columns)), inf]
    overlaps = [min(phrase.right, end) - max(phrase.left, start) for start, end in pairwise(borders)]
    enough = min(_MIN_OVERLAP_SHARE * phrase.width, max(overlaps))
    places += (place for place, overlap in enumerate(overlaps) if overlap >= enough)
    return range(min(places), max(places) + 1)


def _is_flush(phrase: Line, column: Box) -> bool:
    return min(abs(phrase.left - column.left), abs(phrase.right - column.right)) < _MAX_MISALIGNMENT_EM * phrase.size


def _is_full_row(row: list[Line], columns: list[Box]) -> bool:
    return [list(_span(phrase, columns)) for phrase in row] == [[place] for place in range(len(columns))]


def _header(rows: list[list[Line]], columns: list[Box]) -> list[_Row] | None:
    """Return a row of titles. Those of groups of columns may need another above it."""
    if len(rows) == 1 and _has_title_for_each(rows[0], columns):
        return [[[phrase] for phrase in rows[0]]]
    titles: _Titles = {}
    for row in rows:
        spans = [_span(phrase, columns) for phrase in row]
        if _is_row_of_values(row, spans) or not _are_distinct(spans) or _has_short_group_title(spans, len(columns)):
            return None
        for phrase, span in zip(row, spans, strict=True):
            titles.setdefault(span, []).append(phrase)
    groups = _groups(titles, len(columns))
    if groups is None:
        return None
    lower = [cell_lines(words_of(titles.get(range(place, place + 1), []))) for place in range(len(columns))]
    upper = [groups.get(place, []) for place in range(len(columns))]
    if any(group and title for group, title in zip(upper, lower, strict=True)):
        return [upper, lower]
    merged = [group or title for group, title in zip(upper, lower, strict=True)]
    return [merged] if merged[1] else None


def _has_title_for_each(row: list[Line], columns: list[Box]) -> bool:
    """Whether there are as many titles as columns, in their order. They may be centred over values that are not."""
    if len(row) != len(columns):
        return False
    return all(
        title.right > left.right and before.left < right.left
        for (before, title), (left, right) in zip(pairwise(row), pairwise(columns), strict=True)
    )


def _is_row_of_values(row: list[Line], spans: list[range]) -> bool:
    return 0 in spans[0] and any(map(is_amount, row[1:]))


def _are_distinct(spans: list[range]) -> bool:
    """Whether no two titles share a column of values. The first column may have one for the rows' numbers."""
    return all(left.stop <= right.start or right.stop == 1 for left, right in pairwise(spans))


def _has_short_group_title(spans: list[range], count: int) -> bool:
    """Whether a title over one column has no neighbour on either side, and so may name those columns too."""
    taken = {place for span in spans for place in span}
    return any(1 < place < count - 1 and not taken & {place - 1, place + 1} for place in taken)


def _groups(titles: _Titles, count: int) -> dict[int, list[Line]] | None:
    """Return the titles of groups by their first column, where a merged cell has its text. None if that is unsure."""
    groups = {}
    for span, lines in titles.items():
        if len(span) == 1:
            continue
        bottom = around(lines).bottom
        taken = {place for other, own in titles.items() if other != span and own[0].top < bottom for place in other}
        free = set(range(1, count)) - taken
        if not free.issuperset(span):
            return None
        first = span[0]
        last = span[-1]
        while first - 1 in free and last + 1 in free:  # a centred title is narrower than its group
            first -= 1
            last += 1
        if first - 1 in free or first in groups:
            return None
        groups[first] = lines
    return groups
