"""Arrange a page's text in rows of cells, whatever its reading order, and recognize a table of contents."""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import pairwise
from math import isfinite
from typing import Final

from llamaparse.local.clean_text import clean
from llamaparse.local.pdf.engine import Layout

_MIN_CELL_GAP: Final = 0.9
"""In line heights. Spaces between words are narrower, even in most justified text."""
_MARKER: Final = re.compile(r"[^\w\s]|o|[(\[]?(?:\d{1,3}(?:\.\d{1,3})*|[a-z]|[ivx]{1,5})[.)\]]?", re.I)
_LEADER: Final = re.compile(r"(?:[.·…] ?){4}")
_PAGE_NUMBER: Final = re.compile(r"\d{1,4}|[ivxl]{1,6}", re.I)
_LED_PAGE_NUMBER: Final = re.compile(rf"{_LEADER.pattern} *({_PAGE_NUMBER.pattern})$", re.I)
_CONTENTS_TITLE: Final = re.compile(
    r"\W*(?:(?:table of |brief |detailed )?contents?|inhalt(?:sverzeichnis)?|inhoud(?:sopgave)?|sommaire"
    r"|table des matières|[ií]ndice|sum[aá]rio|contenidos?|содержание|оглавление|目 *[录錄次])"
    r"\W*(?:cont\w+\W*)?$",
    re.I,
)
_MAX_HEADING_ROWS: Final = 4
_MIN_ENTRIES: Final = 4
_MIN_LONG_ENTRIES: Final = 8
"""Without a heading or lines of dots, it takes this many titles of three or more words."""


@dataclass(frozen=True, slots=True)
class Box:
    """A rectangle in points, from the top left corner of the page."""

    left: float
    top: float
    right: float
    bottom: float

    @property
    def width(self) -> float:
        return self.right - self.left

    @property
    def height(self) -> float:
        return self.bottom - self.top

    @property
    def middle(self) -> float:
        """The vertical centre."""
        return (self.top + self.bottom) / 2

    def shares_column(self, other: Box) -> bool:
        """Whether some part of one is above or below the other."""
        return self.left < other.right and other.left < self.right


@dataclass(frozen=True, slots=True)
class Cell(Box):
    """Text on one line, with no wide gap in it."""

    text: str


Row = list[Cell]


def page_rows(layout: Layout) -> list[Row]:
    """Return the upright text from top to bottom, and each row from left to right."""
    pieces = [
        Cell(item.x, item.y, item.x + item.width, item.y + item.height, text)
        for item in layout.text_items
        if not item.rotation and item.height > 0 and isfinite(item.x + item.y + item.width + item.height)
        if (text := clean(item.text).strip())
    ]
    rows: list[Row] = []
    for piece in sorted(pieces, key=lambda piece: piece.middle):
        if rows and piece.middle - rows[-1][0].middle < min(piece.height, rows[-1][0].height) / 2:
            rows[-1].append(piece)
        else:
            rows.append([piece])
    return list(map(_join_close_pieces, rows))


def without_markers(row: Row) -> Row:
    """Drop the bullets and numbers that stand before a cell of words."""
    following = [*(cell.text for cell in row[1:]), ""]
    return [
        cell
        for cell, after in zip(row, following, strict=True)
        if not (_MARKER.fullmatch(cell.text) and sum(map(str.isalpha, after)) > 2 and _is_marker_place(cell, row))
    ]


def has_leader(row: Row) -> bool:
    """Whether a line of dots runs through the row."""
    return any(_LEADER.search(cell.text) for cell in row)


def is_contents(layout: Layout, rows: list[Row]) -> bool:
    """Whether the page is one column of titles, each with a page number at its end, in ascending order."""
    entries = {index: number for index, row in enumerate(rows) if (number := page_number(row))}
    if len(entries) < max(_MIN_ENTRIES, len(rows) / 3):
        return False
    # The first and last rows may be a running header and footer, with the number of this page.
    numbers = [int(number) for index, number in entries.items() if number.isdecimal() and 0 < index < len(rows) - 1]
    has_heading = any(_CONTENTS_TITLE.match(cell.text) for row in rows[:_MAX_HEADING_ROWS] for cell in row)
    # Under such a heading, "Chapter 1" may stand apart from its title, and a list of figures may follow.
    slack = int(has_heading)
    columns = (len(without_markers(row)) - (index in entries) for index, row in enumerate(rows) if not has_leader(row))
    if sum(a > b for a, b in pairwise(numbers)) > slack or any(count > 1 + slack for count in list(columns)[1:-1]):
        return False
    if has_heading or any(map(has_leader, rows)):
        return True
    titled = sum(len(" ".join(cell.text for cell in rows[index][:-1]).split()) > 2 for index in entries)
    return titled >= _MIN_LONG_ENTRIES and all(block.kind != "table" for block in layout.blocks or ())


def page_number(row: Row) -> str | None:
    """Return the number that ends a row after a gap or a line of dots."""
    if len(row) > 1 and _PAGE_NUMBER.fullmatch(row[-1].text):
        return row[-1].text
    led = _LED_PAGE_NUMBER.search(row[-1].text)
    return led[1] if led else None


def _is_marker_place(cell: Cell, row: Row) -> bool:
    """In the middle of a row, a bare number is more likely a table's cell."""
    return cell is row[0] or not cell.text.isalnum()


def _join_close_pieces(pieces: Row) -> Row:
    cells: Row = []
    for piece in sorted(pieces, key=lambda piece: piece.left):
        height = max(piece.height, cells[-1].height) if cells else 0
        if cells and (gap := piece.left - cells[-1].right) < _MIN_CELL_GAP * height:
            last = cells[-1]
            text = f"{last.text}{' ' if gap > height / 10 else ''}{piece.text}"
            right, top, bottom = max(last.right, piece.right), min(last.top, piece.top), max(last.bottom, piece.bottom)
            cells[-1] = Cell(last.left, top, right, bottom, text)
        else:
            cells.append(piece)
    return cells
