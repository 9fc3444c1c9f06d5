"""Page estimates for OpenDocument text, presentations and spreadsheets: zipped, flat or OpenOffice 1."""

import re
from typing import BinaryIO, Final

from domain.job.documents import PageCount
from parsegate_local.estimates.layout import FONT_PT, Layout, parse_number, slide_count
from parsegate_local.estimates.package import StreamedPackage
from parsegate_local.estimates.upper_bounds import spreadsheet_count
from parsegate_local.file_types.xml_stream import Attributes, XmlReader, read_xml

_LENGTH: Final = re.compile(r"([0-9.]{1,20})(cm|mm|in|pt)")
_POINTS: Final = {"cm": 72 / 2.54, "mm": 72 / 25.4, "in": 72.0, "pt": 1.0}
_INVISIBLE: Final = frozenset({"binary-data", "tracked-changes", "annotation", "master-styles", "object"})
_STYLE_PROPERTIES: Final = ("font-size", "line-height", "break-before", "break-after")


def estimate_opendocument(package: StreamedPackage) -> PageCount:
    """Estimate a zipped file."""
    reader = _DocumentReader()
    for name in ("meta.xml", "styles.xml", "content.xml"):
        package.read_xml(name, reader)
    return reader.estimate()


def estimate_flat_opendocument(content: BinaryIO) -> PageCount:
    """Estimate a flat file, which is a single XML document."""
    reader = _DocumentReader()
    content.seek(0)
    read_xml(content, reader)
    return reader.estimate()


def _points(length: str | None, default: float) -> float:
    match = _LENGTH.match(length or "")
    return default if match is None else parse_number(match[1], default, maximum=2000) * _POINTS[match[2]]


class _DocumentReader(XmlReader):
    def __init__(self) -> None:
        self._layout = Layout()
        self._styles: dict[str, dict[str, str]] = {}
        self._style: dict[str, str] = {}
        self._paragraphs: list[dict[str, str]] = []
        self._hidden = self._slides = 0
        self._is_spreadsheet = False
        self._sheets: list[int] = []
        self._row_repeats = self._uncounted_cells = 0

    def estimate(self) -> PageCount:
        if self._is_spreadsheet:
            return spreadsheet_count(self._sheets, "office")
        return slide_count(self._slides) if self._slides else self._layout.estimate("office")

    def start(self, name: str, attributes: Attributes) -> None:
        self._hidden += name in _INVISIBLE
        if self._hidden:
            return
        if name == "spreadsheet" or attributes.get("class") == "spreadsheet":
            self._is_spreadsheet = True
        elif self._is_spreadsheet:
            self._start_in_sheet(name, attributes)
        elif name == "style":
            self._style = dict(self._styles.get(attributes.get("parent-style-name", ""), {}))
            if attributes.get("master-page-name"):
                self._style["break-before"] = "page"
            self._styles[attributes.get("name", "")] = self._style
        elif name.endswith("properties"):
            self._style.update({key: attributes[key] for key in _STYLE_PROPERTIES if key in attributes})
        else:
            self._start_in_text(name, attributes)

    def _start_in_sheet(self, name: str, attributes: Attributes) -> None:
        if name == "table":
            self._sheets.append(0)
        elif name == "table-row":
            self._row_repeats = int(parse_number(attributes.get("number-rows-repeated"), 1))
        elif name == "table-cell":
            # Sheets end in a million repeats of an empty cell.
            self._uncounted_cells = self._row_repeats * int(parse_number(attributes.get("number-columns-repeated"), 1))
        if self._sheets and (name == "p" or "value-type" in attributes or "formula" in attributes):
            self._sheets[-1] += self._uncounted_cells
            self._uncounted_cells = 0

    def _start_in_text(self, name: str, attributes: Attributes) -> None:
        layout = self._layout
        style = self._styles.get(attributes.get("style-name", ""), {})
        if name in {"p", "h", "table"} and style.get("break-before") == "page":
            layout.start_page()
        match name:
            case "p" | "h":
                self._paragraphs.append(style)
                layout.font = _points(style.get("font-size"), FONT_PT + 1)
                layout.line_spacing = (
                    parse_number(style.get("line-height", "").removesuffix("%"), 100, maximum=1000) / 100
                )
            case "line-break":
                layout.end_line()
            case "table-row":
                layout.same_row = False
            case "frame":
                layout.picture(_points(attributes.get("height"), 0))
            case "page":
                self._slides += 1
            case "document-statistic":
                layout.declared_pages = int(parse_number(attributes.get("page-count"), 0))

    def end(self, name: str) -> None:
        if self._hidden:
            self._hidden -= name in _INVISIBLE
        elif name in {"p", "h"} and self._paragraphs:
            self._layout.end_paragraph()
            if self._paragraphs.pop().get("break-after") == "page":
                self._layout.start_page()
        elif name in {"table-cell", "table"}:
            self._layout.same_row = name == "table-cell"
        elif name == "style":
            self._style = {}

    def text(self, text: str) -> None:
        if self._paragraphs and not self._hidden:
            self._layout.text(text)
