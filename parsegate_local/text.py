"""Parse text, Markdown, CSV and HTML. Each is one page, except that a form feed in plain text starts a new one.

The whole document is loaded into memory, so larger ones than the limits below are rejected.
"""

from __future__ import annotations

from typing import BinaryIO, Final

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.clean_text import clean, markdown_table, plain_table, text_page
from parsegate_local.delimited import read_rows
from parsegate_local.encoding import declared_encoding, decode_text
from parsegate_local.file_kind import file_size, file_suffix
from parsegate_local.web.reader import html_page

MAX_TEXT_BYTES: Final = 6 * 1024 * 1024
"""Keeps the text and Markdown together within the parser pool's response limit."""
MAX_TEXT_PAGES: Final = 20_000
MAX_HTML_BYTES: Final = 4 * 1024 * 1024
"""A parsed page takes about fifty times its size in memory."""
MAX_CELLS: Final = 5_000_000
"""Per CSV file. Even a short cell takes about 100 bytes of memory."""
MAX_CELL_CHARACTERS: Final = 128 * 1024


def read_text(content: BinaryIO) -> list[ParsedPage]:
    """Parse plain text. Its Markdown is the same text with block markers escaped.

    Raises:
        DocumentRefused: DOCUMENT_TOO_LARGE, TOO_MANY_PAGES or UNSUPPORTED_FILE_TYPE (binary content).
    """
    text = decode_text(read_all(content, MAX_TEXT_BYTES))
    if text.count("\f") > MAX_TEXT_PAGES:
        raise DocumentRefused(
            f"The text exceeds the local parser's limit of {MAX_TEXT_PAGES:,} pages.", reason="TOO_MANY_PAGES"
        )
    pages = text.split("\f")
    if len(pages) > 1 and not pages[-1].strip():
        pages.pop()
    return [text_page(number, clean(text)) for number, text in enumerate(pages, start=1)]


def read_markdown(content: BinaryIO) -> list[ParsedPage]:
    """Return Markdown unchanged. Raises the same errors as `read_text`."""
    text = clean(decode_text(read_all(content, MAX_TEXT_BYTES))).strip("\n")
    return [ParsedPage(1, markdown=text, text=text)]


def read_csv(content: BinaryIO, filename: str) -> list[ParsedPage]:
    """Parse comma-, semicolon-, tab- or pipe-separated values into a table. Raises the same errors as `read_text`.

    A file with a cell of more than `MAX_CELL_CHARACTERS` is not a table, and is returned as text.
    """
    text = clean(decode_text(read_all(content, MAX_TEXT_BYTES)))
    rows: list[list[str]] = []
    cells = 0
    for row in read_rows(text, "," if file_suffix(filename) == ".csv" else "\t"):
        cells += len(row)
        if cells > MAX_CELLS:
            raise DocumentRefused(
                f"The table exceeds the local parser's limit of {MAX_CELLS:,} cells. Split it into smaller files.",
                reason="DOCUMENT_TOO_LARGE",
            )
        if max(map(len, row)) > MAX_CELL_CHARACTERS:
            return [text_page(1, text)]
        if any(map(str.strip, row)):
            rows.append(row)
    return [ParsedPage(1, markdown=markdown_table(rows), text=plain_table(rows))]


def read_html(content: BinaryIO) -> list[ParsedPage]:
    """Parse a web page without its scripts and styles. Raises the same errors as `read_text`."""
    raw = read_all(content, MAX_HTML_BYTES)
    return [html_page(decode_text(raw, declared_encoding(raw)))]


def read_all(content: BinaryIO, limit: int) -> bytes:
    """Return a file's bytes. Raises `DocumentRefused` if there are more than `limit`."""
    size = file_size(content)
    if size > limit:
        raise DocumentRefused(
            f"The document is {size:,} bytes. The local parser's limit for this file type is {limit:,} bytes.",
            reason="DOCUMENT_TOO_LARGE",
        )
    content.seek(0)
    return content.read()
