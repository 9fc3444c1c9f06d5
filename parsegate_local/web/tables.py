"""Places the cells of an HTML table in rows and columns, as a browser does."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Final

from bs4.element import PageElement, PreformattedString, Tag

from domain.errors import DocumentRefused
from parsegate_local.web.soup import CELL_TAGS, DROPPED_TAGS

MAX_COLUMNS: Final = 1000
"""The `colspan` attributes of a row that claims more are ignored."""
MAX_TRAILING_SPAN: Final = 59
"""A wider last cell, such as ``colspan=100``, only means "to the end of the row"."""
MAX_POSITIONS: Final = 2_000_000
"""In all tables of a page, with those that spans cover."""

_GROUPS: Final = frozenset({"thead", "tbody", "tfoot"})
_WRAPPERS: Final = frozenset({"form", "div", "span", "font", "center", "a", "b", "ins", "del", "colgroup"})
"""Careless pages have these around rows or cells."""
_NUMBER: Final = re.compile(r"\s*\+?([0-9]{1,9})")

Row = list[Tag | None]


@dataclass(frozen=True)
class Table:
    """A table's content.

    Args:
        rows: a merged cell is in its first position, and its other positions are None.
        outside: the caption, and anything else that is in no cell.
        is_layout: the table only arranges other tables on the page.
    """

    rows: list[Row]
    outside: list[PageElement]
    has_header: bool
    is_layout: bool

    @property
    def cells(self) -> list[Tag]:
        """Every cell, in reading order."""
        return [cell for row in self.rows for cell in row if cell is not None]


def read_table(table: Tag) -> Table:
    """Lay out a table. Nested tables stay inside their cells. Call `check_table_sizes` on its page first."""
    groups, outside = _row_groups(table)
    rows = [row for group in groups for row in _place(group)]
    cells = [row for group in groups for row in group if row]
    if not cells:
        return Table([], outside, has_header=False, is_layout=False)
    has_header = all(cell.name == "th" for cell in cells[0]) or _group_name(cells[0][0]) == "thead"
    is_one_line = len(cells) == 1 or all(len(row) == 1 for row in cells)
    may_be_layout = (is_one_line and not has_header) or table.get("role") == "presentation"
    return Table(rows, outside, has_header, is_layout=may_be_layout and table.find("table") is not None)


def check_table_sizes(page: Tag) -> None:
    """Raise `DocumentRefused` if a page's tables together exceed `MAX_POSITIONS`."""
    positions = 0
    for table in page.find_all("table"):
        groups, _ = _row_groups(table)
        for row in chain.from_iterable(map(_place, groups)):
            positions += len(row)
            if positions > MAX_POSITIONS:
                raise DocumentRefused(
                    f"The page's tables exceed the local parser's limit of {MAX_POSITIONS:,} cells.",
                    reason="DOCUMENT_TOO_LARGE",
                )


def _row_groups(table: Tag) -> tuple[list[list[list[Tag]]], list[PageElement]]:
    """Return the cells by row group and row, with the footer last, and the content outside them."""
    groups: dict[int, list[list[Tag]]] = {}
    footers: set[int] = set()
    outside: list[PageElement] = []
    row: list[Tag] | None = None
    stack = [(child, table) for child in reversed(table.contents)]
    while stack:
        element, group = stack.pop()
        if not isinstance(element, Tag):
            if not isinstance(element, PreformattedString) and str(element).strip():
                outside.append(element)
        elif element.name in CELL_TAGS or element.name == "tr":
            if row is None or element.name == "tr":
                row = []
                groups.setdefault(id(group), []).append(row)
            if element.name == "tr":
                stack.extend((child, group) for child in reversed(element.contents))
            else:
                row.append(element)
        elif element.name in _GROUPS:
            row = None
            footers.update([id(element)] if element.name == "tfoot" else [])
            stack.extend((child, element) for child in reversed(element.contents))
        elif element.name in _WRAPPERS:
            stack.extend((child, group) for child in reversed(element.contents))
        elif element.name not in DROPPED_TAGS:
            outside.append(element)
    return [groups[key] for key in sorted(groups, key=footers.__contains__)], outside


def _place(group: list[list[Tag]]) -> Iterator[Row]:
    """Give each cell the first column that no cell from above covers. A `rowspan` ends with its group."""
    covered_until: dict[int, int] = {}
    for index, cells in enumerate(group):
        row: Row = []
        for cell, width in zip(cells, _widths(cells), strict=True):
            while covered_until.get(len(row), 0) > index:
                row.append(None)
            height = _span(cell, "rowspan") or len(group)
            if height > 1:
                covered_until.update(dict.fromkeys(range(len(row), len(row) + width), index + height))
            row += [cell, *[None] * (width - 1)]
        if row:
            yield row


def _widths(cells: list[Tag]) -> list[int]:
    widths = [_span(cell, "colspan") or 1 for cell in cells]
    if widths and widths[-1] > MAX_TRAILING_SPAN:
        widths[-1] = 1
    return widths if sum(widths) <= MAX_COLUMNS else [1] * len(cells)


def _span(cell: Tag, name: str) -> int:
    number = _NUMBER.match(str(cell.get(name, "")))
    return int(number[1]) if number else 1


def _group_name(cell: Tag) -> str:
    group = cell.parent.parent if cell.parent is not None else None
    return "" if group is None else group.name
