"""Put a page's lines in reading order.

An order counts as verified in two cases: no text stands side by side, or the sides are columns of prose that the file
also draws one after the other. Everything else gets the likeliest order and a doubt.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import accumulate, groupby, pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.layout.gaps import is_loose, row_doubts
from parsegate_local.pdf.layout.gutters import Gutter, find_gutters
from parsegate_local.pdf.layout.lines import Line, are_level, bands, level_groups, rows_of

_MAX_DEPTH: Final = 12
"""Bounds the recursion on a page of scattered words."""
_MAX_VERIFIED_DEPTH: Final = 2
"""Up to three columns."""
_MIN_PROSE_WIDTH_EM: Final = 10.0
"""A newspaper's column is about 15 em wide. Narrower lines are mostly cells."""
_MIN_PROSE_CHARACTERS: Final = 22
"""The same for condensed type."""
_MIN_SECTION_GAP_EM: Final = 0.8
"""About an empty line, across both columns."""
_MAX_RUN_IN_GAP_EM: Final = 0.6
"""The lines of one paragraph stand closer than this."""
_MAX_ACCIDENT_EM: Final = 1.4
_MAX_ACCIDENT_ROWS: Final = 3
"""Stretched spaces line up by chance, but seldom wider, or in more rows, than this."""
_SIZE_TOLERANCE_PT: Final = 1.0
"""Two parts of one line do not differ more in size."""
_MIN_ARTICLE_LINES: Final = 4
"""With fewer lines on the left, one line on the right is more likely a value than the end of an article."""
_COMPARED_LINES: Final = 30
"""Enough to tell whether two sides are level, and it bounds the work."""
_MIN_LEVEL_SHARE: Final = 0.7
"""Of a table's lines. The others belong to cells that are centred in their rows."""
_BASELINE_TOLERANCE_EM: Final = 0.3
_MAX_CELL_SIZE_RATIO: Final = 1.5
"""The cells of a row may differ this much in baseline and size, since they may use different fonts."""
_MAX_LABEL_WORDS: Final = 5
"""A longer line that ends in a colon introduces a list."""
_MAX_VALUE_CHARACTERS: Final = 40
"""Bounds the time for matching `_VALUE`."""
_MIN_CELL_RUNS: Final = 6
"""The drawing goes left and right this often in a table of three rows. Columns need two runs, or four with notes."""
_VALUE: Final = re.compile(r"\W*\d[\d\W]*\w{0,4}\W*")

Column = list[Line]


@dataclass(slots=True)
class Order:
    """Columns in reading order, each with one line for each baseline."""

    columns: list[Column] = field(default_factory=list)
    doubts: set[Doubt] = field(default_factory=set)


def reading_order(lines: list[Line]) -> Order:
    """Divide lines into columns, and order those."""
    order = Order()
    _divide(lines, order, depth=0)
    return order


def _divide(lines: list[Line], order: Order, *, depth: int) -> None:
    """Divide lines into columns, and add them to the reading order.

    `depth` counts the gutters that these lines already stand beside.
    """
    while lines:
        rows = bands(lines)
        gutter = _column_gutter(rows, order) if depth < _MAX_DEPTH else None
        if gutter is None:
            column = rows_of(lines)
            order.columns.append(column)
            order.doubts |= row_doubts(column)
            return
        above = [line for row in rows[: gutter.first] for line in row]
        lines = [line for row in rows[gutter.last + 1 :] for line in row]
        _divide(above, order, depth=depth)
        _read_side_by_side(gutter, rows, order, depth=depth)


def _column_gutter(rows: list[list[Line]], order: Order) -> Gutter | None:
    """Return the tallest gutter whose sides are read one after the other. Note those that divide a table."""
    for gutter in sorted(find_gutters(rows), key=lambda gutter: (-gutter.facing_rows, -gutter.width)):
        left, right = gutter.facing
        if gutter.facing_rows < 2 and not _is_column_of_one_line(gutter):
            continue
        if _is_accident(gutter, left, right):
            continue
        if not _is_table(gutter, left, right):
            return gutter
        if not _is_list_of_labels(left, right):
            order.doubts.add(Doubt.TABLE)
    return None


def _is_column_of_one_line(gutter: Gutter) -> bool:
    """Whether a single line beside prose is a column of its own. The last column of an article may end after a line."""
    is_beside = all(gutter.facing) and len(gutter.left) >= _MIN_ARTICLE_LINES
    return is_beside and _is_prose(gutter.left) and _is_drawn_left_first(gutter.left, gutter.right)


def _is_accident(gutter: Gutter, left: list[Line], right: list[Line]) -> bool:
    """Whether the wide spaces of a few justified lines happen to stand below each other."""
    if gutter.facing_rows > _MAX_ACCIDENT_ROWS or _is_drawn_left_first(left, right):
        return False
    if abs(left[0].size - right[0].size) > _SIZE_TOLERANCE_PT:
        return False
    rows = rows_of([*left, *right])
    if gutter.width < _MAX_ACCIDENT_EM * left[0].size and _is_prose(rows):
        return True
    return all(is_loose(row) for row in rows)


def _is_table(gutter: Gutter, left: list[Line], right: list[Line]) -> bool:
    """Whether the sides are read across: their rows are level, and they are not two texts."""
    has_values = _are_mostly(left, _is_label) or _are_mostly(right, _is_value) or _are_mostly(left, _is_value)
    if not has_values and _is_prose(_beside(gutter, right)) and _is_prose(_beside(gutter, left)):
        return False
    shorter, longer = sorted((left, right), key=len)
    compared = shorter[:_COMPARED_LINES]
    if _share(compared, lambda line: any(_share_baseline(line, other) for other in longer)) < _MIN_LEVEL_SHARE:
        return False
    if has_values:
        return True
    if _is_drawn_left_first(left, right):
        return False
    groups = level_groups([*left, *right])
    has_third_column = sum(len(group) > 2 for group in groups) >= len(groups) / 2
    return has_third_column or (_is_prose(right) and len(right) > len(left))


def _share_baseline(first: Line, second: Line) -> bool:
    small, large = sorted((first.size, second.size))
    is_level = abs(first.baseline - second.baseline) < _BASELINE_TOLERANCE_EM * small
    return is_level and large < _MAX_CELL_SIZE_RATIO * small


def _beside(gutter: Gutter, lines: list[Line]) -> list[Line]:
    """In each row of one side, the line nearest to the gutter, unless the row is just a loosely justified line."""
    nearest = []
    for group in level_groups(lines):
        (row, *_) = rows_of(group)
        if len(group) == 1 or is_loose(row):
            nearest.append(row)
        else:
            nearest.append(min(group, key=lambda line: abs(line.centre - gutter.span[0])))
    return nearest


def _is_list_of_labels(left: list[Line], right: list[Line]) -> bool:
    """Like "To:" and "From:" in a memo. Reading across keeps each value with its label."""
    has_level_value = all(any(are_level(label, value) for value in right) for label in left)
    return _share(left, _is_label) == 1 and has_level_value and len(level_groups(right)) == len(right)


def _is_label(line: Line) -> bool:
    return line.text.endswith(":") and len(line.words) <= _MAX_LABEL_WORDS


def _is_value(line: Line) -> bool:
    return _VALUE.fullmatch(line.text[:_MAX_VALUE_CHARACTERS]) is not None


def _share(lines: list[Line], test: Callable[[Line], bool]) -> float:
    return sum(map(test, lines)) / len(lines)


def _are_mostly(lines: list[Line], test: Callable[[Line], bool]) -> bool:
    return 2 * sum(map(test, lines)) >= len(lines)


def _is_prose(lines: list[Line]) -> bool:
    return bool(lines) and _are_mostly(lines, _is_long)


def _is_long(line: Line) -> bool:
    letters = sum(map(str.isalpha, line.text))
    is_wide = line.width >= _MIN_PROSE_WIDTH_EM * line.size or len(line.text) >= _MIN_PROSE_CHARACTERS
    return is_wide and 2 * letters > len(line.text)


def _is_drawn_left_first(left: list[Line], right: list[Line]) -> bool:
    """Whether the file draws all of the left side before the right.

    A bullet may be drawn at any time, so each line counts by its last word.
    """
    return max(line.words[-1].order for line in left) < min(line.words[-1].order for line in right)


def _read_side_by_side(gutter: Gutter, rows: list[list[Line]], order: Order, *, depth: int) -> None:
    sections = _sections(gutter, rows[gutter.first : gutter.last + 1])
    paired = [(left, right) for left, right in sections if left and right]
    if _has_table_rows(gutter, paired):
        order.doubts.add(Doubt.TABLE)
    elif not _is_verified(paired, depth) or _is_inset(gutter, rows, sections):
        order.doubts.add(Doubt.READING_ORDER)
    for left, right in sections:
        inner_depth = depth + 1 if left and right else depth
        _divide(left, order, depth=inner_depth)
        _divide(right, order, depth=inner_depth)


def _sections(gutter: Gutter, rows: list[list[Line]]) -> list[tuple[list[Line], list[Line]]]:
    """Cut across both sides wherever there is a clear gap, and the file draws everything above it first."""
    drawn = [[line.words[-1].order for line in row] for row in rows]
    latest_above = list(accumulate(map(max, drawn), max))
    earliest_below = list(accumulate(map(min, reversed(drawn)), min))[::-1]
    pieces = [list(rows[0])]
    for index, (upper, lower) in enumerate(pairwise(rows)):
        is_clear = _gap_em(upper, lower) >= _MIN_SECTION_GAP_EM
        if is_clear and latest_above[index] < earliest_below[index + 1]:
            pieces.append([])
        pieces[-1] += lower
    on_left = set(gutter.left)
    sections = [
        ([line for line in piece if line in on_left], [line for line in piece if line not in on_left])
        for piece in pieces
    ]
    if all(_is_drawn_left_first(left, right) for left, right in sections if left and right):
        return sections
    return [(gutter.left, gutter.right)]


def _gap_em(upper: list[Line], lower: list[Line]) -> float:
    return (around(lower).top - around(upper).bottom) / min(line.size for line in (*upper, *lower))


def _has_table_rows(gutter: Gutter, paired: list[tuple[list[Line], list[Line]]]) -> bool:
    """Whether several pairs of texts in one size stand below each other. Footnotes are smaller than their columns."""
    sizes = [round(median(line.size for line in left)) for left, _ in paired]
    in_order = sorted([*gutter.left, *gutter.right], key=lambda line: line.words[-1].order)
    on_left = set(gutter.left)
    runs = [len(list(run)) for _, run in groupby(in_order, key=on_left.__contains__)]
    is_drawn_by_cells = len(runs) >= _MIN_CELL_RUNS and median(runs) > 1
    return len(set(sizes)) < len(sizes) or is_drawn_by_cells


def _is_verified(paired: list[tuple[list[Line], list[Line]]], depth: int) -> bool:
    if depth >= _MAX_VERIFIED_DEPTH or not paired:
        return False
    return all(
        _is_drawn_left_first(left, right) and _is_prose(rows_of(left)) and _is_prose(rows_of(right))
        for left, right in paired
    )


def _is_inset(gutter: Gutter, rows: list[list[Line]], sections: list[tuple[list[Line], list[Line]]]) -> bool:
    """Whether a paragraph flows around one side, as it does around a quotation. Reading in turn would interrupt it."""
    runs_in = gutter.first > 0 and _gap_em(rows[gutter.first - 1], rows[gutter.first]) < _MAX_RUN_IN_GAP_EM
    runs_out = gutter.last + 1 < len(rows) and _gap_em(rows[gutter.last], rows[gutter.last + 1]) < _MAX_RUN_IN_GAP_EM
    return (runs_in and all(sections[0])) or (runs_out and all(sections[-1]))
