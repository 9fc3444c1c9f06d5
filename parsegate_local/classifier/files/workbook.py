"""Read an Excel workbook if everything on its sheets is understood."""

import io
import re
from bisect import bisect_left, bisect_right
from typing import Final
from xml.etree.ElementTree import Element

from domain.job.documents import ParsedPage
from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import Elements, NeedsProvider, check_links, names
from parsegate_local.file_types.xml_stream import Attributes, XmlReader, read_xml
from parsegate_local.office.package import Package, child, descendants
from parsegate_local.office.sheets.visibility import style_entries
from parsegate_local.office.sheets.workbook import read_sheets, visible_sheets
from parsegate_local.writing.symbol_fonts import is_symbol_font

_WORKBOOK_LINKS: Final = names(
    "worksheet styles theme sharedStrings calcChain customXml person sheetMetadata workbookmetadata xmlMaps "
    # These feed cells, whose values are stored in the sheets.
    "externalLink connections pivotCacheDefinition"
)
_SHEET_LINKS: Final = names("printerSettings table tableSingleCells queryTable pivotTable customProperty drawing")
_MARGINS: Final = names("oddHeader oddFooter evenHeader evenFooter firstHeader firstFooter")
_ELEMENTS: Final = Elements(
    content=_MARGINS
    | names(
        "worksheet sheetData row c v f is sst si r t rPr rFont mergeCells mergeCell headerFooter drawing extLst ext "
        "conditionalFormatting conditionalFormattings cfRule"
    ),
    formatting=names(
        "sheetPr dimension sheetViews sheetFormatPr cols sheetCalcPr sheetProtection protectedRanges autoFilter "
        "sortState dataConsolidate customSheetViews phoneticPr rPh dataValidations hyperlinks printOptions pageMargins "
        "pageSetup rowBreaks colBreaks customProperties cellWatches ignoredErrors tableParts PLV "
        "b i u strike vertAlign sz color family charset scheme outline shadow condense extend "
        "formula colorScale dataBar dxf sqref id"
    ),
    reasons=dict.fromkeys(("sparklineGroups", "iconSet"), PageReason.PICTURE),
)
_MARGIN_CODE: Final = re.compile(r'&"[^"]*"|&K[0-9A-F+-]{6}|&\d+|&[A-FH-Z]|\b(?:Page|of)\b', re.I)
"""The codes for fonts, colours, places, and the page number, date and name. They leave the words that someone typed."""
_ROWS: Final = re.compile(r"[A-Z]+([0-9]+):[A-Z]+([0-9]+)")


def read_checked_workbook(package: Package, main: str) -> list[ParsedPage]:
    """Return a page for each sheet. Raises `NeedsProvider` if anything would be lost."""
    check_links(package, main, _WORKBOOK_LINKS)
    workbook = package.read(main)
    sheets = visible_sheets(package, main)
    if len(sheets) != len(descendants(workbook, "sheet")):
        raise NeedsProvider(PageReason.OMITTED_CONTENT)
    symbol_styles = _symbol_styles(next(map(package.read, package.related(main, "styles")), Element("styleSheet")))
    calculation = child(workbook, "calcPr")
    is_stale = calculation is not None and calculation.get("fullCalcOnLoad") in {"1", "true"}
    for _, part in sheets:
        check_links(package, part, _SHEET_LINKS)
        if any(len(package.read(drawing)) for drawing in package.related(part, "drawing")):
            raise NeedsProvider(PageReason.PICTURE)
    for part in (*package.related(main, "sharedStrings"), *(part for _, part in sheets)):
        read_xml(io.BytesIO(package.parts[part]), _SheetChecker(symbol_styles, is_stale=is_stale))
    return read_sheets(package, main, dict(enumerate(sheets, start=1)))


def _symbol_styles(styles: Element) -> set[str]:
    """Return the indexes of the cell styles with a symbol font."""
    fonts = [child(font, "name") for font in style_entries(styles, "fonts")]
    symbols = {str(i) for i, font in enumerate(fonts) if font is not None and is_symbol_font(font.get("val", ""))}
    return {str(i) for i, style in enumerate(style_entries(styles, "cellXfs")) if style.get("fontId") in symbols}


class _SheetChecker(XmlReader):
    """Checks a sheet or the shared strings as a stream, because they can have millions of cells."""

    def __init__(self, symbol_styles: set[str], *, is_stale: bool) -> None:
        self._symbol_styles = symbol_styles
        self._is_stale = is_stale
        self._formatting_depth = 0
        self._element = ""
        self._cell: Attributes = {}
        self._value = ""
        self._has_formula = False
        self._has_value_element = False
        self._row = 0
        self._row_of_each_value: list[int] = []

    def start(self, name: str, attributes: Attributes) -> None:
        self._element = name
        if self._formatting_depth or name in _ELEMENTS.formatting:
            self._formatting_depth += 1
            return
        _ELEMENTS.check(name)
        self._has_formula |= name == "f"
        self._has_value_element |= name == "v"
        match name:
            case "c":
                self._cell = attributes
                self._value = ""
                self._has_formula = self._has_value_element = False
            case "row":
                self._row = int(attributes.get("r", self._row + 1))
            case "mergeCell":
                self._check_merge(attributes.get("ref", ""))
            case "rFont" if is_symbol_font(attributes.get("val", "")):
                raise NeedsProvider(PageReason.GARBLED)

    def text(self, text: str) -> None:
        if self._element in {"v", "t"}:
            self._value = self._value or text.strip()
        elif self._element == "f" and "HYPERLINK(" in text.upper():
            raise NeedsProvider(PageReason.OMITTED_CONTENT)  # The stored result is the link's label.
        elif self._element in _MARGINS and any(map(str.isalnum, _MARGIN_CODE.sub(" ", _MARGIN_CODE.sub(" ", text)))):
            raise NeedsProvider(PageReason.OMITTED_CONTENT)

    def end(self, name: str) -> None:
        self._element = ""
        if self._formatting_depth:
            self._formatting_depth -= 1
        elif name == "c":
            self._check_cell()

    def _check_cell(self) -> None:
        kind, style = self._cell.get("t", "n"), self._cell.get("s", "0")
        has_result = bool(self._value) or (kind == "str" and self._has_value_element)
        # Programs that cannot calculate store no result, or store 0 and ask Excel to recalculate.
        if self._has_formula and (not has_result or (self._value == "0" and self._is_stale)):
            raise NeedsProvider(PageReason.FORMULA)
        if not self._value:
            return
        self._row_of_each_value.append(self._row)
        if style in self._symbol_styles:
            raise NeedsProvider(PageReason.GARBLED)

    def _check_merge(self, reference: str) -> None:
        """Raise `NeedsProvider` for a merged cell beside other values.

        One that is alone in its rows, such as a title, reads well in Markdown.
        """
        if rows := _ROWS.fullmatch(reference):
            values = self._row_of_each_value
            if bisect_right(values, int(rows[2])) - bisect_left(values, int(rows[1])) > 1:
                raise NeedsProvider(PageReason.TABLE)
