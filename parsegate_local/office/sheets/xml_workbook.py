"""Read an XML Spreadsheet 2003 (SpreadsheetML), which many programs export under the name .xls."""

import math
from collections.abc import Iterator
from contextlib import suppress
from typing import BinaryIO, Final
from xml.etree.ElementTree import Element
from xml.parsers.expat import ExpatError

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.office.flat.reader import parse_xml_file
from parsegate_local.office.format_codes import DATE, DATE_AND_TIME, TIME, first_section, iso_code
from parsegate_local.office.number_formats import NumberFormats
from parsegate_local.office.package import attribute, child, descendants, local_name
from parsegate_local.office.sheets.workbook import MAX_CELLS, Cell, sheet_page, too_many_cells_error
from parsegate_local.text.reader import read_all
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.inline_marks import Marks, Script
from parsegate_local.writing.symbol_fonts import decode_symbols

MAX_BYTES: Final = 32 * 1024 * 1024

_NAMED_FORMATS: Final = {
    **{"Percent": "0.00%", "Fixed": "0.00", "Standard": "#,##0.00", "Scientific": "0.00E+00"},
    **dict.fromkeys(("Short Date", "Medium Date", "Long Date"), DATE),
    **dict.fromkeys(("Short Time", "Medium Time", "Long Time"), TIME),
    "General Date": DATE_AND_TIME,
}
_SCRIPTS: Final[dict[str, Script]] = {"Sup": "sup", "Superscript": "sup", "Sub": "sub", "Subscript": "sub"}
_FIRST_CUSTOM_FORMAT: Final = 164


def read_xml_workbook(content: BinaryIO) -> list[ParsedPage]:
    """Return one page per visible sheet.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE (damaged) or DOCUMENT_TOO_LARGE.
    """
    raw = read_all(content, MAX_BYTES)
    try:
        root = parse_xml_file(raw)
        reader = _SheetReader(descendants(root, "Style"))
        sheets = [sheet for sheet in descendants(root, "Worksheet") if not _is_hidden(sheet)]
        pages = [
            sheet_page(number, _value(sheet, "Name"), reader.rows(sheet)) for number, sheet in enumerate(sheets, 1)
        ]
    except (ExpatError, ValueError, RecursionError) as error:
        raise DocumentRefused(
            f"The file is a damaged XML Spreadsheet 2003 ({str(error)[:100]}).", reason="UNSUPPORTED_FILE_TYPE"
        ) from error
    return pages or [ParsedPage(1)]


class _SheetReader:
    def __init__(self, styles: list[Element]) -> None:
        self._indexes = {_value(style, "ID"): index for index, style in enumerate(styles)}
        self._fonts = {_value(style, "ID"): _font_marks(child(style, "Font")) for style in styles}
        self._font_names = {_value(style, "ID"): _value(child(style, "Font"), "FontName") for style in styles}
        self._formats = _number_formats(styles)
        self._cells_left = MAX_CELLS

    def rows(self, sheet: Element) -> list[list[str]]:
        rows = [self._row(row) for row in descendants(sheet, "Row")]
        shown = self._formats.apply({cell for row in rows for cell, _ in row if isinstance(cell, tuple)})
        return [[marks.wrap(cell if isinstance(cell, str) else shown[cell]) for cell, marks in row] for row in rows]

    def _row(self, row: Element) -> list[tuple[Cell, Marks]]:
        cells: list[tuple[Cell, Marks]] = []
        column = 0
        for cell in (element for element in row if local_name(element) == "Cell"):
            column = max(column + 1, int(_value(cell, "Index") or 0))
            self._cells_left -= column - len(cells)
            if self._cells_left < 0:
                raise too_many_cells_error()
            cells += [("", Marks())] * (column - 1 - len(cells))
            cells.append(self._cell(cell, _value(cell, "StyleID") or _value(row, "StyleID")))
            column += max(0, int(_value(cell, "MergeAcross") or 0))
        return cells

    def _cell(self, cell: Element, style: str) -> tuple[Cell, Marks]:
        data, font = child(cell, "Data"), self._fonts.get(style, Marks())
        if data is None:
            return clean(_value(cell, "Formula")), font
        font_name = self._font_names.get(style, "") if _value(data, "Type") == "String" else ""
        text = clean("".join(_rich_text(data, Marks(), font_name))).strip()
        match _value(data, "Type"):
            case "Number":
                with suppress(ValueError):
                    if math.isfinite(float(text)):
                        return (self._indexes.get(style, len(self._indexes)), text), font
            case "String":
                text = self._formats.with_words(self._indexes.get(style, len(self._indexes)), text)
            case "Boolean":
                text = "TRUE" if text == "1" else "FALSE"
            case "DateTime":
                text = text.removesuffix(".000").replace("T", " ").removesuffix(" 00:00:00").removeprefix("1899-12-31 ")
        # Rich text names all of its formatting itself.
        return text, Marks() if len(data) else font


def _rich_text(element: Element, outer: Marks, outer_font: str) -> Iterator[str]:
    name = local_name(element)
    marks = Marks(_SCRIPTS.get(name, outer.script), outer.is_struck or name == "S")
    font = _value(element, "Face") or outer_font
    yield marks.wrap(decode_symbols(font, element.text or ""))
    for inner in element:
        yield from _rich_text(inner, marks, font)
        yield marks.wrap(decode_symbols(font, inner.tail or ""))


def _number_formats(styles: list[Element]) -> NumberFormats:
    """Return the format of each style, followed by one without a format."""
    ids: list[str] = []
    custom: dict[str, str] = {}
    for number, style in enumerate(styles, _FIRST_CUSTOM_FORMAT):
        name = _value(child(style, "NumberFormat"), "Format")
        code = _NAMED_FORMATS.get(name, name)
        is_code = any(placeholder in code for placeholder in "0#@") or iso_code(first_section(code)) is not None
        custom[str(number)] = code
        ids.append(str(number) if is_code else "0")
    return NumberFormats([*ids, "0"], custom)


def _font_marks(font: Element | None) -> Marks:
    return Marks(_SCRIPTS.get(_value(font, "VerticalAlign"), ""), _value(font, "StrikeThrough") == "1")


def _is_hidden(sheet: Element) -> bool:
    visible = child(sheet, "WorksheetOptions", "Visible")
    return visible is not None and "Hidden" in (visible.text or "")


def _value(element: Element | None, name: str) -> str:
    """Return an attribute, with or without a prefix."""
    return "" if element is None else attribute(element, name) or element.get(name, "")
