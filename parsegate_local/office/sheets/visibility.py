"""Finds the cells of an XLSX file that nobody sees: text in the colour of its cell, and text under a filled shape."""

import re
from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.drawing import is_opaque, theme_colours
from parsegate_local.office.package import Package, child, descendants

_THEME_ORDER: Final = ("lt1", "dk1", "lt2", "dk2", *(f"accent{number}" for number in range(1, 7)))
_INDEXED: Final = {"0": "000000", "1": "FFFFFF", "8": "000000", "9": "FFFFFF"}
_STYLED_RANGES: Final = re.compile(
    rb"""<(?:\w+:)?(?:conditionalFormatting|table|location)\s[^<>]*?\b(?:sq)?ref=["']([^"']*)|:sqref>([^<]+)"""
)
"""A rule, a table's style or a pivot table may give these cells other colours."""
_CELL: Final = re.compile(r"([A-Z]{1,3})([0-9]{1,7})")
_CELL_EMU: Final = {"row": 190_500, "col": 609_600}
"""The default height and width."""


class _Range(NamedTuple):
    rows: range
    columns: range


class SheetVisibility:
    """Judges the cells of one workbook, sheet by sheet.

    Attributes:
        may_hide: False if every cell of the open sheet is shown.
    """

    def __init__(self, package: Package, main: str, styles: Element) -> None:
        self._package = package
        self._invisible_styles = set(_invisible_styles(styles, theme_colours(package, main)))
        self._restyled: list[_Range] = []
        self._covered: list[_Range] = []
        self.may_hide = False

    def open_sheet(self, part: str) -> None:
        """Go on to the next worksheet."""
        package = self._package
        drawings = (root for root in map(package.read_optional, package.related(part, "drawing")) if root is not None)
        self._covered = [cells for drawing in drawings for anchor in drawing for cells in _covered_cells(anchor)]
        self.may_hide = bool(self._covered or self._invisible_styles)
        if self._invisible_styles:
            names = (part, *package.related(part, "table", "pivotTable"))
            found = (b"".join(groups) for name in names for groups in _STYLED_RANGES.findall(package.parts[name]))
            self._restyled = [cells for references in found for cells in _ranges(references.decode(errors="replace"))]

    def shows(self, row: int, column: int, style: int | None) -> bool:
        """Whether to keep a cell with a value. One that may be invisible gets a caveat."""
        if style in self._invisible_styles and not _contains(self._restyled, row, column):
            note_caveat(Caveat.HIDDEN_TEXT, "Text that has the colour of its cell was left out.")
            return False
        if _contains(self._covered, row, column):
            note_caveat(Caveat.COVERED_TEXT, "The result has the text of cells that a shape covers, wholly or in part.")
        return True


@cache
def column_number(letters: str) -> int:
    """Return 1 for A, and 27 for AA. Raises `ValueError` for anything but the name of a column."""
    if not re.fullmatch("[A-Za-z]{1,3}", letters):
        raise ValueError("invalid cell reference")
    return sum((ord(letter) - ord("A") + 1) * 26**place for place, letter in enumerate(reversed(letters.upper())))


def _invisible_styles(styles: Element, theme: dict[str, str]) -> Iterator[int]:
    """Yield the cell styles whose font has the colour of their fill. A number format may name another colour."""
    fonts = [_colour(child(font, "color"), theme) for font in style_entries(styles, "fonts")]
    fills = [_fill(fill, theme) for fill in style_entries(styles, "fills")]
    font_by_id = {str(index): colour for index, colour in enumerate(fonts)}
    fill_by_id = {str(index): colour for index, colour in enumerate(fills)}
    coloured = {code.get("numFmtId") for code in style_entries(styles, "numFmts") if _names_colour(code)}
    for index, style in enumerate(style_entries(styles, "cellXfs")):
        font = font_by_id.get(style.get("fontId", "0"))
        if font and font == fill_by_id.get(style.get("fillId", "0")) and style.get("numFmtId") not in coloured:
            yield index


def style_entries(styles: Element, name: str) -> list[Element]:
    """Return the entries of one section of a workbook's styles."""
    section = child(styles, name)
    return [] if section is None else list(section)


def _names_colour(number_format: Element) -> bool:
    return re.match(r"\[[A-Za-z]{3,}", number_format.get("formatCode", "")) is not None


def _fill(fill: Element, theme: dict[str, str]) -> str:
    """Return the colour of a fill, or an empty string if it has several."""
    pattern = child(fill, "patternFill")
    kind = "gradient" if pattern is None else pattern.get("patternType", "none")
    if kind == "solid":
        return _colour(child(pattern, "fgColor"), theme)
    return "FFFFFF" if kind == "none" else ""


def _colour(colour: Element | None, theme: dict[str, str]) -> str:
    """Return a text that is the same for the same colours. The automatic colour is black."""
    if colour is None or colour.get("auto") in {"1", "true"}:
        return "000000"
    by_index = {str(index): theme.get(name, name) for index, name in enumerate(_THEME_ORDER)}
    indexed = colour.get("indexed", "")
    base = colour.get("rgb", "")[-6:].upper() or by_index.get(colour.get("theme", "")) or _INDEXED.get(indexed, indexed)
    tint = colour.get("tint", "")
    return base + tint if tint.strip("-0.") else base


def _covered_cells(anchor: Element) -> Iterator[_Range]:
    """Yield the cells that a drawing touches, if it has a filled shape."""
    if child(anchor, "from") is not None and any(map(is_opaque, descendants(anchor, "sp"))):
        yield _Range(_span(anchor, "row", "cy"), _span(anchor, "col", "cx"))


def _span(anchor: Element, axis: str, size: str) -> range:
    first = _number(child(anchor, "from", axis)) + 1
    if (extent := child(anchor, "ext")) is not None:
        return range(first, first + 1 + int(extent.get(size, "0")) // _CELL_EMU[axis])
    is_touched = _number(child(anchor, "to", f"{axis}Off")) > 0
    return range(first, _number(child(anchor, "to", axis)) + 1 + is_touched)


def _number(element: Element | None) -> int:
    return 0 if element is None else int(element.text or 0)


def _ranges(references: str) -> Iterator[_Range]:
    for reference in references.replace("$", "").split():
        if corners := _CELL.findall(reference):
            (left, top), (right, bottom) = corners[0], corners[-1]
            yield _Range(range(int(top), int(bottom) + 1), range(column_number(left), column_number(right) + 1))


def _contains(ranges: list[_Range], row: int, column: int) -> bool:
    return any(row in cells.rows and column in cells.columns for cells in ranges)
