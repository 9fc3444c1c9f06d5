"""Find how far a table reaches on the page, which may be further than the cells that were found."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, pairwise, takewhile
from statistics import median
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.gaps import is_loose
from parsegate_local.pdf.layout.lines import Line, level_groups, strips
from parsegate_local.pdf.tables.phrases import covered, is_amount, is_long, phrases_of

_MAX_ROW_GAP_EM: Final = 2.2
"""More space ends a table, unless its own rows are as far apart."""
_MAX_ROW_GAP_RATIO: Final = 1.5
_MAX_HEADER_GAP_EM: Final = 4.5
"""A table that begins with values may have its header this far above them."""
_MAX_PAIR_GAP_EM: Final = 1.5
"""Two texts that are further above a wide table are more likely the header of the page."""
_MAX_WRAP_GAP_EM: Final = 0.8
"""Between the lines of a cell."""
_MAX_TITLE_GAP_EM: Final = 1.0
"""The title of a group of columns may have a rule under it."""
_MAX_LONE_LINES: Final = 4
"""Between two rows there may be the title of a section, or the rest of a wrapped cell."""
_MAX_BASELINE_SHIFT_EM: Final = 0.2
"""Unrelated text is rarely this close to the baselines of most rows."""
_MAX_SIZE_RATIO: Final = 1.4
"""Larger text is a heading."""
_MAX_ROUNDS: Final = 4
"""New columns may show more rows, and those more columns."""
_CAPTION: Final = re.compile(r"(?i:tab(?:le|elle|ela|ella|la|leau|el|\.)|fig(?:ure|\.)|exhibit|表|图) ?[A-Z]?[-.]?\d")
_LABELLED: Final = re.compile(r"[^\W\d][^:]{0,30}: \S")


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The lines of a page.

    Args:
        paragraphs: the lines of each that is sure to be prose.
        barriers: those that no other table reaches past: prose, verified tables and running headers.
    """

    lines: Sequence[Line]
    paragraphs: Sequence[list[Line]]
    barriers: Collection[Line]

    def extend(self, lines: Collection[Line]) -> set[Line]:
        """Return a table's lines with the rows and columns around them that belong to it."""
        own = set(lines)
        for _ in range(_MAX_ROUNDS):
            count = len(own)
            own |= self._columns_beside(own)
            own |= self._rows_beyond(own, is_above=True)
            own |= self._rows_beyond(own, is_above=False)
            if len(own) == count:
                break
        return own

    def wrapped_ends(self, own: set[Line]) -> Iterator[Line]:
        """Yield the lines close under a table that continue the cells of its last row. Notes begin at its left edge."""
        edge = around(own)
        first_cell = max(self._rows(own), key=len)[0]
        for row in self._adjacent_rows(own, is_above=False):
            is_close = around(row).gap_down(edge) < _MAX_WRAP_GAP_EM * row[0].size
            if not is_close or row[-1].left < first_cell.right:
                return
            if any(line in self.barriers or _CAPTION.match(line.text) for line in row):
                return
            yield from row
            edge = around([edge, *row])

    def titles_above(self, own: set[Line]) -> list[Line]:
        """Return the lines close above a table's values that name them, such as the period of its figures."""
        rows = takewhile(lambda row: len(row) == 1, self._adjacent_rows(own, is_above=True))
        lone = takewhile(lambda line: line not in self.barriers and not _CAPTION.match(line.text), chain(*rows))
        return _top_of_header(lone, around(own), max(self._rows(own), key=len))

    def in_order(self, lines: set[Line]) -> list[Line]:
        """Return lines in the page's order. That of a set differs from run to run."""
        return [line for line in self.lines if line in lines]

    def _rows(self, lines: set[Line]) -> list[list[Line]]:
        return level_groups(self.in_order(lines))

    def _columns_beside(self, own: set[Line]) -> set[Line]:
        box = around(own)
        level = [line for line in self.lines if box.top <= line.middle <= box.bottom and line not in own]
        found = {line for line in level if line.shares_column(box) and line not in self.barriers}
        baselines = [row[0].baseline for row in self._rows(own) if len(row) > 1]
        left = strips([line for line in level if line.right <= box.left])
        right = strips([line for line in level if line.left >= box.right])
        for side in (reversed(left), right):
            for strip in side:
                if any(line in self.barriers for line in strip) or not _is_level_with(strip, baselines):
                    break
                found.update(strip)
        return found

    def _rows_beyond(self, own: set[Line], *, is_above: bool) -> set[Line]:
        rows = self._rows(own)
        fullest = max(rows, key=len)
        is_above_header = is_above and len(rows[0]) > 2 and not any(map(is_amount, rows[0]))
        found: set[Line] = set()
        lone: list[Line] = []
        for row in self._adjacent_rows(own, is_above=is_above):
            if any(line in self.barriers or _is_outside_text(line, fullest) for line in row):
                break
            if is_above_header and _is_label_with_value(row, fullest):
                break
            if _is_row(row, fullest, is_above=is_above):
                found.update(lone, row)
                lone = []
            elif len(lone) < _MAX_LONE_LINES:
                lone += row
            else:
                break
        if found and is_above:
            found.update(_top_of_header(lone, around(found), fullest))
        return found

    def _adjacent_rows(self, own: set[Line], *, is_above: bool) -> Iterator[list[Line]]:
        """Yield the rows above or below a table, from the nearest one, up to a wide space or a heading."""
        edge = around(own)
        size = median(line.size for line in own)
        own_rows = self._rows(own)
        row_gap = _MAX_ROW_GAP_RATIO * median([b[0].top - a[0].bottom for a, b in pairwise(own_rows)] or [0.0])
        lacks_header = is_above and _is_row_of_amounts(next((row for row in own_rows if len(row) > 1), own_rows[0]))
        in_column = [line for line in self.lines if line.shares_column(edge) and line not in own]
        if is_above:
            rows = level_groups(line for line in in_column if line.middle < edge.top)[::-1]
        else:
            rows = level_groups(line for line in in_column if line.middle > edge.bottom)
        for row in rows:
            if lacks_header and len(row) > 2 and not _is_row_of_amounts(row):
                reach_em = _MAX_HEADER_GAP_EM
                lacks_header = False
            elif is_above and len(row) == 2 < max(map(len, own_rows)):
                reach_em = _MAX_PAIR_GAP_EM
            else:
                reach_em = _MAX_ROW_GAP_EM
            reach = min(max(reach_em * size, row_gap), _MAX_HEADER_GAP_EM * size)
            if around(row).gap_down(edge) > reach or min(line.size for line in row) > _MAX_SIZE_RATIO * size:
                return
            yield row
            edge = around([edge, *row])


def _is_level_with(strip: list[Line], baselines: list[float]) -> bool:
    """Whether most rows have a line of the strip on their baseline."""
    matched = sum(
        any(abs(line.baseline - baseline) < _MAX_BASELINE_SHIFT_EM * line.size for line in strip)
        for baseline in baselines
    )
    return 2 * matched > len(baselines)


def _is_outside_text(line: Line, fullest: list[Line]) -> bool:
    """Whether a line is a caption, or a sentence that runs from the first column across the next."""
    if _CAPTION.match(line.text):
        return True
    is_from_first_column = line.left < fullest[0].right
    return is_long(line) and is_from_first_column and covered(line, fullest[1:]) > 0 and not _has_cells(line)


def _is_label_with_value(row: list[Line], fullest: list[Line]) -> bool:
    """Whether a label is followed by an amount that ends before a table's second column begins."""
    phrases = phrases_of(row)
    return len(phrases) > 1 and is_amount(phrases[1]) and phrases[1].right < fullest[1].left


def _has_cells(line: Line) -> bool:
    return len(phrases_of([line])) > 2 and not is_loose(line)


def _is_row(row: list[Line], fullest: list[Line], *, is_above: bool) -> bool:
    """Whether some level lines are cells in the columns of a table, whose fullest row is given."""
    phrases = phrases_of(row)
    if len(phrases) < 2 or (len(row) == 1 and is_loose(row[0])):
        return False
    if any(_LABELLED.match(line.text) for line in row) or all(map(is_long, row)):
        return False
    if is_above:
        return phrases[-1].left > fullest[0].right
    in_columns = [phrase for phrase in phrases if covered(phrase, fullest) == 1]
    has_value = any(is_amount(phrase) for phrase in in_columns if phrase is not phrases[0])
    return has_value or 2 * len(in_columns) > max(len(fullest), 2)


def _top_of_header(lone: Iterable[Line], header: Box, fullest: list[Line]) -> list[Line]:
    """Return the lines that begin a header's tallest cell, or name a group of its columns."""
    found = []
    for line in lone:
        if line.left < fullest[0].right or line.gap_down(header) > _MAX_TITLE_GAP_EM * line.size:
            break
        found.append(line)
        header = around([header, line])
    while found and found[-1].text[0].islower():  # the end of a caption
        found.pop()
    return found


def _is_row_of_amounts(row: list[Line]) -> bool:
    return 2 * sum(map(is_amount, row)) >= len(row)
