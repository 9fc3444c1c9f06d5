"""Page estimates for Word, Excel, PowerPoint and Visio since 2007, in the transitional and strict formats."""

import posixpath
import re
from dataclasses import dataclass, replace
from typing import Final

from domain.job.documents import PageCount
from parsegate_local.estimates.html import lay_out_html
from parsegate_local.estimates.layout import FONT_PT, Layout, parse_number, slide_count
from parsegate_local.estimates.package import StreamedPackage, resolve
from parsegate_local.estimates.upper_bounds import spreadsheet_count
from parsegate_local.file_types.xml_stream import CHUNK_BYTES, Attributes, XmlReader

EMU_PER_POINT: Final = 12_700
XML_CELL_BYTES: Final = 25
BINARY_CELL_BYTES: Final = 14
"""The minimum size of a cell, for sheets that are not read: XML beyond the unpacking limit, and XLSB."""

_MAIN_PARTS: Final = ("word/document.xml", "xl/workbook.xml", "xl/workbook.bin", "ppt/presentation.xml")
_SHEET: Final = re.compile(r"xl/(?:work|chart)sheets/[^/]+\.(?:xml|bin)")
_SLIDE: Final = re.compile(r"ppt/slides/[^/]+\.xml|visio/pages/page[0-9]+\.xml")
_CELL_END: Final = re.compile(rb"</(?:\w{1,20}:)?c>")
_EMPTY_CELL: Final = re.compile(rb"<(?:\w{1,20}:)?c(?: [^<>]*)?(?<!/)></")
_OFF: Final = ("0", "false", "off")


def estimate_ooxml(package: StreamedPackage) -> PageCount | None:
    """Return the estimate, or None if the archive is not an OOXML file."""
    # Word Online names its main part document2.xml, so look it up in the relationships.
    main = next(
        (part for part in (*_related_parts(package, "", "officeDocument"), *_MAIN_PARTS) if part in package), ""
    )
    sheets = {*filter(_SHEET.fullmatch, package), *_related_parts(package, main, "worksheet")}
    if sheets:
        return spreadsheet_count([_count_cells(package, name) for name in sorted(sheets)], "office")
    slides = {*filter(_SLIDE.fullmatch, package), *_related_parts(package, main, "slide")}
    if slides or main.startswith("ppt/"):
        return slide_count(len(slides))
    return _estimate_word(package, main) if main else None


def _related_parts(package: StreamedPackage, part: str, kind: str) -> list[str]:
    folder, name = posixpath.split(part)
    links = package.elements(posixpath.join(folder, "_rels", f"{name}.rels"), "Relationship")
    targets = (resolve(part, link.get("Target", "")) for link in links if link.get("Type", "").endswith(f"/{kind}"))
    return [target for target in targets if target in package]


def _count_cells(package: StreamedPackage, name: str) -> int:
    """Count a sheet's non-empty cells. Regular expressions are ten times as fast as an XML parser here."""
    if name.endswith(".bin"):
        return package.size(name) // BINARY_CELL_BYTES
    if package.size(name) > package.bytes_left:
        return package.size(name) // XML_CELL_BYTES
    cells, rest = 0, b""
    with package.open(name) as part:
        while chunk := part.read(CHUNK_BYTES):
            # A tag may straddle two chunks. Without its zero bytes, UTF-16 matches too.
            complete, bracket, rest = (rest[:1024] + chunk.replace(b"\0", b"")).rpartition(b"<")
            rest = bracket + rest
            cells += len(_CELL_END.findall(complete)) - len(_EMPTY_CELL.findall(complete))
    return max(0, cells)


def _estimate_word(package: StreamedPackage, main: str) -> PageCount:
    styles = _Styles()
    for name in _related_parts(package, main, "styles"):
        package.read_xml(name, styles)
    body = _Body(styles)
    for name in (main, *_related_parts(package, main, "footnotes"), *_related_parts(package, main, "endnotes")):
        package.read_xml(name, body)
    layout = body.layout
    # Generated reports often embed their text as HTML, which Word converts when it opens the file.
    for name in _related_parts(package, main, "aFChunk"):
        with package.open(name) as part:
            lay_out_html(part.read(), layout)
    declared = [int(parse_number(pages[""], 0)) for pages in package.elements("docprops/app.xml", "Pages")]
    layout.declared_pages = max([body.rendered_breaks + 1, *declared])
    # The page size follows the text that it applies to, so it is applied afterwards.
    return layout.estimate("office", scale=body.scale if body.scale > 1.5 else 1.0)


@dataclass(frozen=True)
class _Format:
    font: float = FONT_PT
    line_spacing: float = 1.0
    starts_page: bool = False

    def with_property(self, name: str, attributes: Attributes) -> _Format:
        if name == "sz":
            return replace(self, font=parse_number(attributes.get("val"), self.font * 2, minimum=2, maximum=3276) / 2)
        if name == "spacing" and "line" in attributes and attributes.get("lineRule", "auto") == "auto":
            return replace(self, line_spacing=parse_number(attributes["line"], 240, minimum=120, maximum=2400) / 240)
        if name == "pageBreakBefore":
            return replace(self, starts_page=attributes.get("val") not in _OFF)
        return self


class _Styles(XmlReader):
    def __init__(self) -> None:
        self.default = _Format()
        self.by_id: dict[str, _Format] = {}
        self._current, self._id, self._is_default = self.default, "", False

    def start(self, name: str, attributes: Attributes) -> None:
        if name == "style":
            self._current, self._id = self.default, attributes.get("styleId", "")
            self._is_default = attributes.get("type") == "paragraph" and attributes.get("default", "0") not in _OFF
        elif name == "basedOn":
            self._current = self.by_id.get(attributes.get("val", ""), self.default)
        else:
            self._current = self._current.with_property(name, attributes)

    def end(self, name: str) -> None:
        if name == "style":
            self.by_id[self._id] = self._current
        if name == "docDefaults" or (name == "style" and self._is_default):
            self.default = self._current


class _Body(XmlReader):
    """Lays out a Word document's text.

    Attributes:
        rendered_breaks: the number of page breaks when Word last displayed the document.
        scale: how much smaller than usual the paper is, by area.
    """

    def __init__(self, styles: _Styles) -> None:
        self.layout, self.rendered_breaks, self.scale = Layout(), 0, 0.0
        self._styles, self._paragraph, self._run = styles, styles.default, styles.default
        self._in_text = self._in_run = self._ends_section = False
        self._fallbacks = 0

    def start(self, name: str, attributes: Attributes) -> None:
        self._fallbacks += name == "Fallback"  # repeats a drawing for older programs
        if self._fallbacks:
            return
        match name:
            case "t":
                self._in_text, self.layout.font = True, self._run.font
            case "r":
                self._in_run, self._run = True, self._paragraph
            case "p":
                self._in_run, self._paragraph = False, self._styles.default
            case "pStyle":
                self._paragraph = self._styles.by_id.get(attributes.get("val", ""), self._paragraph)
            case "sz" if self._in_run:
                self._run = self._run.with_property(name, attributes)
            case "spacing" | "pageBreakBefore":
                self._paragraph = self._paragraph.with_property(name, attributes)
            case _:
                self._start_structure(name, attributes)

    def _start_structure(self, name: str, attributes: Attributes) -> None:
        match name:
            case "br" if attributes.get("type") in {"page", "column"}:
                self.layout.page_break()
            case "br" | "cr":
                self.layout.end_line()
            case "tr":
                self.layout.same_row = False
            case "sectPr":
                self._ends_section = True
            case "type" if attributes.get("val") == "continuous":
                self._ends_section = False
            case "pgSz":
                area = parse_number(attributes.get("w"), 12_000, minimum=1000) * parse_number(
                    attributes.get("h"), 16_000, minimum=1000
                )
                self.scale = min(self.scale or 8.0, 12_000 * 16_000 / area)
            case "lastRenderedPageBreak":
                self.rendered_breaks += 1
            case "extent":
                self.layout.picture(parse_number(attributes.get("cy"), 0) / EMU_PER_POINT)
            case "imagedata":
                self.layout.unsized_pictures += 1

    def end(self, name: str) -> None:
        if self._fallbacks:
            self._fallbacks -= name == "Fallback"
            return
        match name:
            case "t":
                self._in_text = False
            case "pPr" if self._paragraph.starts_page:
                self.layout.start_page()
            case "tc" | "tbl":
                self.layout.same_row = name == "tc"
            case "p":
                self.layout.font, self.layout.line_spacing = self._paragraph.font, self._paragraph.line_spacing
                self.layout.end_paragraph()
                if self._ends_section:
                    self.layout.start_page()
                self._ends_section = False
            case "body":
                self._ends_section = False

    def text(self, text: str) -> None:
        if self._in_text:
            self.layout.text(text)
