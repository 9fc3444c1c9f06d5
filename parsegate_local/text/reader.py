"""Parse text, Markdown, CSV and HTML. Each is one page, except that a form feed in plain text starts a new one.

The whole document is loaded into memory, so one of more than `MAX_TEXT_BYTES` is rejected. Each reader's `charset`
is the one that the upload stated.
"""

import re
from typing import BinaryIO, Final

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES, file_size, file_suffix, text_too_large_error
from parsegate_local.file_types.text_kind import is_code_name
from parsegate_local.text.delimited import table_page
from parsegate_local.text.encoding import declared_encoding, decode_text, source_encoding
from parsegate_local.web.reader import html_page
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.plain_text import source_page, text_page

MAX_TEXT_PAGES: Final = 20_000

_UTF16_STRETCH: Final = re.compile(r"(?:[^\0]\0){3,1000}")
"""What Windows PowerShell appends to a log in any other encoding."""
_NULLS_BETWEEN_WORDS: Final = re.compile(r"(?<=[^\s\0])\0++(?=\S)")


def read_text(content: BinaryIO, filename: str, charset: str | None = None) -> list[ParsedPage]:
    """Parse plain text or source code.

    Raises:
        DocumentRefused: DOCUMENT_TOO_LARGE, TOO_MANY_PAGES or UNSUPPORTED_FILE_TYPE (binary content).
    """
    raw = read_all(content)
    text = _break_at_nulls(decode_text(raw, charset, source_encoding(raw)))
    if text.count("\f") > MAX_TEXT_PAGES:
        raise DocumentRefused(
            f"The text exceeds the local parser's limit of {MAX_TEXT_PAGES:,} pages.", reason="TOO_MANY_PAGES"
        )
    pages = text.split("\f")
    if len(pages) > 1 and not pages[-1].strip():
        pages.pop()
    write_page = source_page if is_code_name(filename) else text_page
    return [write_page(number, clean(text)) for number, text in enumerate(pages, start=1)]


def read_markdown(content: BinaryIO, charset: str | None = None) -> list[ParsedPage]:
    """Return Markdown unchanged. Raises the same errors as `read_text`."""
    text = clean(decode_text(read_all(content), charset)).strip("\n")
    return [ParsedPage(1, markdown=text, text=text)]


def read_csv(content: BinaryIO, filename: str, charset: str | None = None) -> list[ParsedPage]:
    """Parse comma-, semicolon-, tab- or pipe-separated values into a table. Raises the same errors as `read_text`."""
    text = clean(decode_text(read_all(content), charset))
    return [table_page(text, file_suffix(filename)) or text_page(1, text)]


def read_html(content: BinaryIO, charset: str | None = None) -> list[ParsedPage]:
    """Parse a web page without its scripts and styles. Raises the same errors as `read_text`."""
    raw = read_all(content)
    return [html_page(decode_text(raw, charset, declared_encoding(raw)))]


def read_all(content: BinaryIO, limit: int = MAX_TEXT_BYTES) -> bytes:
    """Return a file's bytes. Raises `DocumentRefused` if there are more than `limit`."""
    size = file_size(content)
    if size > limit:
        raise text_too_large_error(size, limit)
    content.seek(0)
    return content.read()


def _break_at_nulls(text: str) -> str:
    """Start a new line where null characters separate two words, as where a crash cut a log's line short."""
    if "\0" not in text:
        return text
    text = _UTF16_STRETCH.sub(lambda stretch: stretch[0][::2], text)
    return _NULLS_BETWEEN_WORDS.sub("\n", text)
