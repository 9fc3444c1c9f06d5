"""Read the text-based formats: plain text, Markdown, HTML, RTF and CSV."""

import csv
import io
import re
from collections.abc import Iterator
from html.parser import HTMLParser
from typing import Final

from striprtf.striprtf import rtf_to_text

from llamaparse.simulator.formats.pages import (
    PAGE_BREAK,
    Block,
    Page,
    UnreadableDocument,
    flow_pages,
    paginate,
    table_blocks,
    table_head,
    table_row,
)

HEADINGS: Final = {f"h{level}": "#" * level + " " for level in range(1, 7)}
BLOCK_TAGS: Final = {
    *HEADINGS,
    *("address", "article", "aside", "blockquote", "br", "dd", "div", "dl", "dt", "figcaption", "footer", "form"),
    *("header", "hr", "li", "main", "nav", "ol", "p", "pre", "section", "table", "title", "ul"),
}
DELIMITERS: Final = ",;\t|"
TABLE_PARTS: Final = {"tr", "td", "th"}
INVISIBLE: Final = {"script", "style", "template", "noscript"}


def text_pages(text: str) -> Iterator[Page]:
    """Paginate plain text or Markdown unchanged."""
    return paginate(Block(line, line) for line in text.splitlines())


def rtf_pages(source: str) -> list[Page]:
    """Paginate RTF. Raises `UnreadableDocument` if it is malformed."""
    try:
        marked = re.sub(r"(?<!\\)\\page(?![a-z]) ?", r"\\par \\'0c\\par ", source)
        text = rtf_to_text(marked, errors="replace")
    except (ValueError, LookupError, TypeError, OverflowError) as error:
        raise UnreadableDocument("UNSUPPORTED_FILE_TYPE") from error
    text = text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")  # RTF writes surrogate pairs
    return flow_pages(PAGE_BREAK if line == "\f" else Block(line, line) for line in text.split("\n") if line)


def csv_pages(text: str, delimiter: str | None) -> Iterator[Page]:
    """Paginate a table, repeating the first row as the Markdown header of each page.

    Args:
        delimiter: if None, the most frequent of ``, ; tab |`` in the first line that has any.
    """
    first_line = next((line for line in text.splitlines() if any(sign in line for sign in DELIMITERS)), "")
    rows = csv.reader(io.StringIO(text, newline=""), delimiter=delimiter or max(DELIMITERS, key=first_line.count))
    try:
        cells = [row for row in rows if any(row)]
    except csv.Error:  # not CSV after all: a field of more than 128 KB, or a NUL
        return text_pages(text)
    if not cells:
        return iter(())
    head = cells[0]
    width = max(map(len, cells))
    blocks = [Block("\t".join(row), table_row(row, width)) for row in cells[1:]]
    # The header appears in the text of the first page only, but in the Markdown of every page.
    pages = paginate(blocks, markdown_head=table_head(head, width))
    return _with_first_line("\t".join(head), pages, table_head(head, width))


def _with_first_line(line: str, pages: Iterator[Page], markdown_if_empty: str) -> Iterator[Page]:
    first = next(pages, None)
    if first is None:
        yield Page(1, text=line, markdown=markdown_if_empty.strip("\n"))
        return
    yield Page(1, text=f"{line}\n{first.text}", markdown=first.markdown)
    yield from pages


def html_pages(text: str) -> Iterator[Page]:
    """HTML without its tags; headings, list items and tables keep their form in the Markdown."""
    reader = _HtmlReader()
    reader.feed(text.replace("<![", "<! ["))  # a marked section of an unknown kind makes the parser raise
    reader.close()
    reader.end_table()
    return paginate(reader.blocks, separator="\n\n")


class _HtmlReader(HTMLParser):
    """Collects blocks, tolerating unbalanced tags and any other malformed input."""

    def __init__(self) -> None:
        super().__init__(convert_charrefs=True)
        self.blocks: list[Block] = []
        self._fragments: list[str] = []
        self._prefix = ""
        self._hidden = 0
        self._rows: list[list[str]] | None = None
        self._in_cell = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in INVISIBLE:
            self._hidden += 1
        elif tag in TABLE_PARTS and self._rows is not None:
            self._end_cell()
            self._in_cell = tag != "tr"
            if tag == "tr" or not self._rows:
                self._rows.append([])
        elif tag in BLOCK_TAGS:
            self.end_block()
        if tag in HEADINGS:
            self._prefix = HEADINGS[tag]
        elif tag == "li":
            self._prefix = "- "
        elif tag == "table" and self._rows is None:
            self._rows = []

    def handle_endtag(self, tag: str) -> None:
        if tag in INVISIBLE:
            self._hidden = max(0, self._hidden - 1)
        elif tag in TABLE_PARTS:
            self._end_cell()
        elif tag == "table":
            self.end_table()
        elif tag in BLOCK_TAGS:
            self.end_block()

    def handle_data(self, data: str) -> None:
        if not self._hidden:
            self._fragments.append(data)

    def end_block(self) -> None:
        if self._in_cell:  # a paragraph inside a cell does not end the cell
            self._fragments.append(" ")
            return
        prefix, self._prefix = self._prefix, ""
        if text := self._flush_text():
            self.blocks.append(Block(text, prefix + text))

    def end_table(self) -> None:
        self._end_cell()
        rows = [row for row in self._rows or () if row]
        self._rows = None
        self.blocks.extend(table_blocks(rows))
        self.end_block()

    def _end_cell(self) -> None:
        if self._in_cell and self._rows:
            self._rows[-1].append(self._flush_text())
        self._in_cell = False

    def _flush_text(self) -> str:
        text = " ".join("".join(self._fragments).split())
        self._fragments = []
        return text
