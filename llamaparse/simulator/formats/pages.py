"""Pages of text and Markdown, and pagination for formats that have no pages."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import batched, chain
from typing import Final, Literal

CHARS_PER_PAGE: Final = 3000
"""Formats without pages (text, Markdown, HTML, CSV) count one page per 3,000 characters, rounded up."""

CHARS_PER_LINE: Final = 65
"""In a word processor's file even a short paragraph takes a line, and a page has 46 of them."""

DocumentKind = Literal["document", "spreadsheet", "text"]
Rows = Sequence[Sequence[str]]

NO_TEXT_LAYER: Final = "no text layer; the simulator does not OCR"

LETTER_WIDTH: Final = 612.0
LETTER_HEIGHT: Final = 792.0
"""US Letter in points, for formats without a page size."""


class UnreadableDocument(Exception):
    """The document cannot be parsed. `reason` is the provider's code, as it appears in `error_message`."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


@dataclass(frozen=True)
class Page:
    """One page. A failed page has an `error` and neither text nor Markdown.

    Tables in `markdown` are compact pipe tables; `layout` turns them into the requested style.
    """

    number: int
    text: str = ""
    markdown: str = ""
    error: str | None = None
    width: float = LETTER_WIDTH
    height: float = LETTER_HEIGHT
    header: str | None = None
    footer: str | None = None
    speaker_notes: str | None = None
    has_figure: bool = False


@dataclass(frozen=True)
class Content:
    """All pages of a file."""

    kind: DocumentKind
    pages: Sequence[Page]
    cells_by_sheet: tuple[int, ...] = ()
    """Non-empty cells of every sheet of a spreadsheet."""


@dataclass(frozen=True)
class Block:
    """A line, paragraph or table row, which is kept on one page if it fits."""

    text: str
    markdown: str


PAGE_BREAK: Final = Block("\f", "\f")


def flow_pages(blocks: Iterable[Block]) -> list[Page]:
    """Lay out a word processor's text: a new page begins at each `PAGE_BREAK` and when a page is full."""
    sections: list[list[Block]] = [[]]
    for block in blocks:
        if block is PAGE_BREAK:
            sections.append([])
        else:
            sections[-1].append(block)
    for edge in (0, -1):
        if sections and not sections[edge]:
            del sections[edge]
    pages = (list(paginate(section, separator="\n\n", line_chars=CHARS_PER_LINE)) or [Page(1)] for section in sections)
    return [replace(page, number=number) for number, page in enumerate(chain.from_iterable(pages), 1)]


def workbook_content(sheets: Iterable[tuple[str, Rows]], max_rows: int | None) -> Content:
    """Give each named sheet a page, or as many as `max_rows` requires."""
    pages: list[Page] = []
    cells_by_sheet = []
    for name, rows in sheets:
        cells_by_sheet.append(sum(bool(cell) for row in rows for cell in row))
        for table in _split_rows(rows, max_rows):
            text = "\n".join("\t".join(row) for row in table)
            pages.append(Page(len(pages) + 1, text=text, markdown=f"# {name}\n\n{pipe_table(table)}".strip()))
    return Content("spreadsheet", pages, tuple(cells_by_sheet))


def _split_rows(rows: Rows, max_rows: int | None) -> list[Rows]:
    """Split a sheet into tables of at most `max_rows` rows. Each repeats the first row."""
    if max_rows is None or len(rows) <= max(max_rows, 2):
        return [rows]
    header, *body = rows
    step = max(1, max_rows - 1)
    return [[header, *batch] for batch in batched(body, step, strict=False)]


def table_blocks(rows: Sequence[Sequence[str]]) -> Iterator[Block]:
    """Split a table into blocks that fit on a page. The Markdown of each repeats the first row."""
    lines = ["\t".join(row) for row in rows]
    start, size = 0, 0
    for end, line in enumerate(lines, 1):
        size += len(line) + 1
        if end == len(lines) or size + len(lines[end]) > CHARS_PER_PAGE:
            yield Block("\n".join(lines[start:end]), pipe_table([rows[0], *rows[max(1, start) : end]]))
            start, size = end, 0


def paginate(
    blocks: Iterable[Block], *, separator: str = "\n", markdown_head: str = "", line_chars: int = 0
) -> Iterator[Page]:
    """Fill pages of about `CHARS_PER_PAGE` characters. Only a block longer than a page is split.

    Args:
        separator: joins blocks in the Markdown. The text always uses a line break.
        markdown_head: starts the Markdown of each page, for a table header.
        line_chars: the minimum number of characters that a line counts as.
    """
    number, pending, size = 1, list[Block](), 0
    for block in chain.from_iterable(map(_split_block, blocks)):
        block_size = max(len(block.text), line_chars * (block.text.count("\n") + 1))
        if pending and size + block_size > CHARS_PER_PAGE:
            yield _build_page(number, pending, separator, markdown_head)
            number, pending, size = number + 1, [], 0
        pending.append(block)
        size += block_size + 1
    if pending:
        yield _build_page(number, pending, separator, markdown_head)


def _split_block(block: Block) -> Iterator[Block]:
    if len(block.text) <= CHARS_PER_PAGE:
        yield block
        return
    for start in range(0, len(block.text), CHARS_PER_PAGE):
        piece = block.text[start : start + CHARS_PER_PAGE]
        yield Block(piece, piece)


def _build_page(number: int, blocks: Sequence[Block], separator: str, markdown_head: str) -> Page:
    text = "\n".join(block.text for block in blocks)
    markdown = separator.join(block.markdown for block in blocks)
    return Page(number, text=text.strip("\n"), markdown=(markdown_head + markdown).strip("\n"))


def pipe_table(rows: Sequence[Sequence[str]]) -> str:
    """Render a Markdown pipe table with the first row as its header. Every row is as wide as the longest."""
    if not rows:
        return ""
    width = max(map(len, rows))
    body = "\n".join(table_row(row, width) for row in rows[1:])
    return (table_head(rows[0], width) + body).rstrip("\n")


def table_head(row: Sequence[str], width: int) -> str:
    return f"{table_row(row, width)}\n|{' --- |' * max(1, width)}\n"


def table_row(row: Sequence[str], width: int) -> str:
    """Render a row padded to `width` cells, escaping pipes and line breaks."""
    cells = [*row, *[""] * (width - len(row))]
    return "| " + " | ".join(re.sub(r"\s*[\r\n]+\s*", "<br>", cell).replace("|", "\\|") for cell in cells) + " |"
