"""Read tables whose cells are drawn with rules."""

from bisect import bisect
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.marks import Kind, Mark
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.cells import is_figure
from parsegate_local.pdf.layout.gaps import is_loose
from parsegate_local.pdf.layout.lines import Line, attach_markers, build_lines, join_scattered, rows_of
from parsegate_local.pdf.layout.words import Word

_TOLERANCE_PT: Final = 3.0
"""The rules of a table miss each other by up to this, and the two strokes of a double rule are closer."""
_MAX_CROSSINGS: Final = 60_000
"""Pairs of a level and an upright line. It bounds the work on a page of hatching."""
_MIN_LINES: Final = 3
"""Upright ones, which make two columns. Fewer are a frame."""
_MIN_EMPTY_LINE_EM: Final = 1.9
"""Between the baselines above and below an empty line."""
_MAX_CELLS: Final = 3000
"""Bounds the work. A finer grid is graph paper."""


@dataclass(frozen=True, slots=True)
class _Edge:
    """A level or upright line: where it is, and from where to where it runs."""

    place: float
    start: float
    end: float

    def crosses(self, other: _Edge) -> bool:
        return self.reaches(other.place) and other.reaches(self.place)

    def reaches(self, point: float) -> bool:
        return self.start - _TOLERANCE_PT <= point <= self.end + _TOLERANCE_PT


@dataclass(slots=True)
class Grid:
    """A ruled table.

    Args:
        is_verified: every cell has all four rules, and holds one text.
    """

    table: Table
    words: list[Word]
    is_verified: bool


def find_grids(marks: list[Mark], words: list[Word]) -> list[Grid]:
    """Return the ruled tables that have text in at least two columns."""
    level, upright = _edges(marks)
    grids: list[Grid] = []
    for rows, columns in _connected(level, upright):
        grid = _read_grid(rows, columns, words)
        if grid is not None:
            grids.append(grid)
            taken = set(grid.words)
            words = [word for word in words if word not in taken]
    return grids


def _edges(marks: list[Mark]) -> tuple[list[_Edge], list[_Edge]]:
    level: list[_Edge] = []
    upright: list[_Edge] = []
    for mark in marks:
        if mark.is_rule and mark.width > mark.height:
            level.append(_Edge(mark.middle, mark.left, mark.right))
        elif mark.is_rule:
            upright.append(_Edge(mark.centre, mark.top, mark.bottom))
        elif mark.kind is Kind.RECTANGLE and mark.pen:
            level += (_Edge(place, mark.left, mark.right) for place in (mark.top, mark.bottom))
            upright += (_Edge(place, mark.top, mark.bottom) for place in (mark.left, mark.right))
    return _joined(level), _joined(upright)


def _joined(edges: list[_Edge]) -> list[_Edge]:
    """Join the pieces of each line, and drop specks. A double line counts as one."""
    aligned: list[list[_Edge]] = []
    for edge in sorted(edges, key=lambda edge: edge.place):
        if aligned and edge.place - aligned[-1][0].place <= _TOLERANCE_PT:
            aligned[-1].append(edge)
        else:
            aligned.append([edge])
    joined: list[_Edge] = []
    for group in aligned:
        place = group[0].place
        for edge in sorted(group, key=lambda edge: edge.start):
            if joined and joined[-1].place == place and joined[-1].reaches(edge.start):
                joined[-1] = _Edge(place, joined[-1].start, max(joined[-1].end, edge.end))
            else:
                joined.append(_Edge(place, edge.start, edge.end))
    return [edge for edge in joined if edge.end - edge.start > 2 * _TOLERANCE_PT]


def _connected(level: list[_Edge], upright: list[_Edge]) -> Iterator[tuple[list[_Edge], list[_Edge]]]:
    """Yield each set of lines that cross each other."""
    if len(level) * len(upright) > _MAX_CROSSINGS:
        return
    groups: list[tuple[set[_Edge], set[_Edge]]] = []
    for edge in upright:
        rows = {other for other in level if edge.crosses(other)}
        columns = {edge}
        for group in [group for group in groups if group[0] & rows]:
            groups.remove(group)
            rows |= group[0]
            columns |= group[1]
        groups.append((rows, columns))
    yield from ((list(rows), list(columns)) for rows, columns in groups if len(rows) > 1)


def _read_grid(level: list[_Edge], upright: list[_Edge], words: list[Word]) -> Grid | None:
    xs = _places(upright, level)
    ys = _places(level, upright)
    if len(xs) < _MIN_LINES or len(ys) < 2 or len(xs) * len(ys) > _MAX_CELLS:
        return None
    box = Box(xs[0], ys[0], xs[-1], ys[-1])
    inside = [word for word in words if box.holds(word)]
    cells: list[list[list[Word]]] = [[[] for _ in xs[1:]] for _ in ys[1:]]
    is_closed = True
    for word in inside:
        row = min(bisect(ys, word.middle), len(ys) - 1) - 1
        column = min(bisect(xs, word.centre), len(xs) - 1) - 1
        is_closed &= xs[column] - _TOLERANCE_PT <= word.left and word.right <= xs[column + 1] + _TOLERANCE_PT
        while column and not _is_drawn(upright, xs[column], ys[row], ys[row + 1]):
            column -= 1
        while row and not _is_drawn(level, ys[row], xs[column], xs[column + 1]):
            row -= 1
        cells[row][column].append(word)
    used = [column for column in range(len(xs) - 1) if any(row[column] for row in cells)]
    rows = [[cell_lines(row[column]) for column in used] for row in cells if any(row)]
    if len(used) < 2 or any(map(_is_several_rows, rows)) or _has_unruled_columns(rows):
        return None
    has_all_rules = all(_is_drawn(upright, x, ys[0], ys[-1]) for x in xs[1:-1]) and all(
        _is_drawn(level, y, xs[0], xs[-1]) for y in ys
    )
    has_gaps = any(line.parts and not _is_one_text(line) for row in rows for cell in row for line in cell)
    is_framed = len(xs) * len(ys) == len({edge.place for edge in upright}) * len({edge.place for edge in level})
    if not (is_closed or is_framed):
        return None
    divided = divide_rows(rows)
    table = Table(box.left, box.top, box.right, box.bottom, divided, rules=xs)
    has_unruled_rows = len(divided) > len(rows) or any(map(_has_level_paragraphs, rows))
    is_verified = is_closed and has_all_rules and not has_gaps and not has_unruled_rows
    # Rules around one line may only frame a total in a table that has no others.
    is_one_line = len(rows) == 1 and all(len(cell) == 1 for cell in rows[0])
    if is_one_line and (not is_verified or all(map(is_figure, table.lines))):
        return None
    return Grid(table, inside, is_verified)


def _has_level_paragraphs(row: list[list[Line]]) -> bool:
    """Whether several cells go on at one height after an empty line, as a row without a rule above it does."""
    starts = [
        round(lower.baseline)
        for cell in row
        for upper, lower in pairwise(cell)
        if lower.baseline - upper.baseline > _MIN_EMPTY_LINE_EM * lower.size
    ]
    return len(set(starts)) < len(starts)


def divide_rows(rows: list[list[list[Line]]]) -> list[list[list[Line]]]:
    """Divide each row in which every cell has the same number of lines, unless these seem to be wrapped text."""
    divided = []
    for row in rows:
        is_header = row is rows[0] and all(line.is_bold for cell in row for line in cell)
        is_wrapped = any(line.text[0].islower() for cell in row for line in cell[1:]) and not _is_several_rows(row)
        if len({len(cell) for cell in row}) > 1 or is_header or is_wrapped:
            divided.append(row)
        else:
            divided += ([[line] for line in level] for level in zip(*row, strict=True))
    return divided


def _places(edges: list[_Edge], across: list[_Edge]) -> list[float]:
    """Where the lines are. If the crossing lines run further, the table is open on that side and ends with them."""
    places = sorted({edge.place for edge in edges})
    start = min(edge.start for edge in across)
    end = max(edge.end for edge in across)
    if start < places[0] - 2 * _TOLERANCE_PT:
        places.insert(0, start)
    if end > places[-1] + 2 * _TOLERANCE_PT:
        places.append(end)
    return places


def _is_drawn(edges: list[_Edge], place: float, start: float, end: float) -> bool:
    return any(edge.place == place and edge.reaches(start) and edge.reaches(end) for edge in edges)


def cell_lines(words: list[Word]) -> list[Line]:
    """Return the lines of one cell."""
    return rows_of(attach_markers(join_scattered(build_lines(words))))


def _is_one_text(line: Line) -> bool:
    """Whether a line's parts are one text. A currency sign may stand apart from its amount."""
    return is_loose(line) or sum(any(map(str.isalnum, part.text)) for part in line.parts) == 1


def _is_several_rows(row: list[list[Line]]) -> bool:
    """Whether rules are missing between rows: a cell has a stack of numbers, beside another of several lines."""
    stacked = [cell for cell in row if len(cell) > 1]
    return len(stacked) > 1 and any(sum(is_figure(line) for line in cell) > 1 for cell in stacked)


def _has_unruled_columns(rows: list[list[list[Line]]]) -> bool:
    divided = sum(any(line.parts and not _is_one_text(line) for cell in row for line in cell) for row in rows)
    return 2 * divided > len(rows)
