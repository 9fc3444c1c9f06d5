"""Page estimates for HTML and EPUB."""

import re
from html.parser import HTMLParser
from typing import Final

from domain.job.documents import PageCount
from parsegate_local.estimates.layout import Layout, parse_number
from parsegate_local.estimates.package import StreamedPackage, resolve
from parsegate_local.estimates.text import decode, strip_inline_files
from parsegate_local.estimates.upper_bounds import spreadsheet_count

POINTS_PER_PIXEL: Final = 0.75
FONT_PT: Final = 12.0

_INVISIBLE: Final = frozenset({"script", "style", "template", "title", "svg"})
_BLOCKS: Final = frozenset(
    {
        *("address", "article", "aside", "blockquote", "caption", "dd", "div", "dt", "figcaption", "footer", "header"),
        *("h1", "h2", "h3", "h4", "h5", "h6", "hr", "li", "p", "pre", "section", "table", "tr"),
    }
)
_BREAK: Final = re.compile(r"break-(before|after)\s*:\s*(?:always|page|left|right)", re.I)
_SELECTOR_END: Final = re.compile(r"[.#]?[\w-]{1,100}$")
_SPACES: Final = re.compile(r"\s+")


def estimate_html(raw: bytes, *, scale: float = 1.0, as_spreadsheet: bool = False) -> PageCount:
    """Estimate an HTML file. Use `as_spreadsheet` for a table exported with a spreadsheet's file suffix."""
    layout = Layout(font=FONT_PT)
    cells = lay_out_html(raw, layout)
    return spreadsheet_count([int(cells * scale)], "office") if as_spreadsheet else layout.estimate("html", scale=scale)


def estimate_epub(package: StreamedPackage) -> PageCount:
    """Estimate an EPUB book. Each content file starts a new page."""
    chapters = {name for name in package if name.endswith((".xhtml", ".html", ".htm"))}
    for index in (name for name in package if name.endswith(".opf")):
        items = (item for item in package.elements(index, "item") if "html" in item.get("media-type", ""))
        chapters.update(resolve(index, item.get("href", "")) for item in items)
    layout = Layout(font=FONT_PT)
    for name in sorted(chapters.intersection(package)):
        with package.open(name) as part:
            lay_out_html(part.read(), layout)
        layout.page_break()
    return layout.estimate("html")


def lay_out_html(raw: bytes, layout: Layout) -> int:
    """Add a page's visible content to `layout`, and return the number of its table cells."""
    reader = _HtmlReader(layout)
    reader.feed(strip_inline_files(decode(raw)))
    reader.close()
    return reader.cells


class _HtmlReader(HTMLParser):
    def __init__(self, layout: Layout) -> None:
        super().__init__()
        self.cells = 0
        self._layout = layout
        self._hidden_by: str | None = None
        self._is_preformatted = self._row_has_cell = False
        self._breaking_selectors: set[str] = set()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if self._hidden_by is not None or tag in _INVISIBLE:
            self._hidden_by = self._hidden_by or tag
            return
        layout, attributes = self._layout, dict(attrs)
        if tag in _BLOCKS or tag in {"td", "th"}:
            layout.end_paragraph(keep_empty=False)
        selectors = {
            tag,
            f"#{attributes.get('id')}",
            *(f".{class_name}" for class_name in (attributes.get("class") or "").split()),
        }
        # A break after an element gives as many pages as a break before it, give or take one.
        if selectors & self._breaking_selectors or _BREAK.search(attributes.get("style") or ""):
            layout.start_page()
        match tag:
            case "br":
                layout.end_line()
            case "pre":
                self._is_preformatted = True
            case "tr":
                layout.same_row = self._row_has_cell = False
            case "td" | "th":
                layout.same_row, self._row_has_cell = self._row_has_cell, True
                self.cells += 1
            case "img" if height := parse_number(attributes.get("height"), 0):
                layout.picture(height * POINTS_PER_PIXEL)
            case "img":
                layout.unsized_pictures += 1

    def handle_endtag(self, tag: str) -> None:
        if self._hidden_by is not None:
            self._hidden_by = None if tag == self._hidden_by else self._hidden_by
        elif tag in _BLOCKS:
            self._layout.end_paragraph(keep_empty=False)
            self._layout.same_row &= tag != "table"
            self._is_preformatted &= tag != "pre"

    def handle_data(self, data: str) -> None:
        if self._hidden_by == "style":
            self._read_style_sheet(data)
        elif self._hidden_by is not None:
            return
        elif self._is_preformatted:
            *lines, last = data.split("\n")
            for line in lines:
                self._layout.text(line)
                self._layout.end_line()
            self._layout.text(last)
        elif not data.isspace():
            self._layout.text(_SPACES.sub(" ", data))

    def _read_style_sheet(self, sheet: str) -> None:
        for rule in sheet.split("}"):
            selectors, _, declarations = rule.rpartition("{")
            if _BREAK.search(declarations):
                found = (_SELECTOR_END.search(selector.strip()[-101:]) for selector in selectors.split(","))
                self._breaking_selectors.update(match[0] for match in found if match)
