"""Page estimates for plain text, Markdown and delimited text."""

import codecs
import csv
import io
import math
import re
from dataclasses import replace
from typing import Final

from domain.job.documents import PageCount
from parsegate_local.estimates.layout import EXTRA_HEADROOM, MAX_PAGE_CHARACTERS, Layout
from parsegate_local.estimates.upper_bounds import spreadsheet_count
from parsegate_local.file_types.file_kind import detect_bomless_utf16, marked_encoding

# What precedes an address in src="...", url('...'), ![Logo](...) and [logo]: <...>
_BEFORE_ADDRESS: Final = r"""(?P<before>(?:[=(]|\]:)\s{0,8}(?:["'<]|&quot;)?)"""
_BASE64_DATA: Final = r"[\w/+.-]{0,100};base64,[A-Za-z0-9+/=%]*"
# href="data:application/pdf;base64,JVBERi0x
_INLINE_FILE: Final = re.compile(rf"{_BEFORE_ADDRESS}data:{_BASE64_DATA}")
# image/png. Converters write the others, or none, for a picture whose format they do not know.
_PICTURE_TYPE: Final = r"(?i:image/|img/|application/octet-stream|;)"
# ![Logo](data:image/png;base64,iVBORw0K
_INLINE_PICTURE: Final = re.compile(rf"{_BEFORE_ADDRESS}data:(?={_PICTURE_TYPE}){_BASE64_DATA}")
# <w:binData w:name="wordml://03000001.png">
_WORD_PICTURE: Final = re.compile(r"<w:binData|<pkg:binaryData", re.IGNORECASE)
_BASE64_LINES: Final = re.compile(r"[A-Za-z0-9+/]{60,}={0,2}\s*")
_DELIMITERS: Final = ",;\t|"
_SAMPLE_CHARACTERS: Final = 64 * 1024
_QUOTED: Final = re.compile(r'"[^"]*"')


def decode(raw: bytes) -> str:
    """Decode to text of the right width, though not always the right characters.

    Legacy code pages need no detection: they use one byte for a narrow character and two for a wide one.
    """
    if encoding := marked_encoding(raw) or detect_bomless_utf16(raw):
        return raw.decode(encoding, errors="replace")
    try:
        return codecs.getincrementaldecoder("utf-8")().decode(raw)  # a sample may end within a character
    except UnicodeDecodeError:
        return raw.decode("cp1252", errors="replace")


def strip_inline_files(markup: str) -> str:
    """Remove the files that HTML embeds, such as pictures and fonts. A ``data:`` URL in its text stays."""
    return _INLINE_FILE.sub(r"\g<before>", markup)


def _strip_inline_pictures(text: str) -> str:
    """Remove the pictures of HTML and Word's XML."""
    text = _INLINE_PICTURE.sub(r"\g<before>", text)
    return _BASE64_LINES.sub("", text) if _WORD_PICTURE.search(text) else text


def estimate_text(raw: bytes, *, counts_base64: bool, scale: float = 1.0) -> PageCount:
    """Estimate plain text, in which a form feed ends a page."""
    text = decode(raw)
    if not counts_base64:
        text = _strip_inline_pictures(text)
    layout = Layout(font=10.0)
    for page in text.removesuffix("\f").split("\f"):
        for line in page.splitlines():
            layout.text(line)
            layout.end_line()
        layout.page_break()
    return layout.estimate("text", scale=scale)


def estimate_delimited(raw: bytes, *, scale: float = 1.0) -> PageCount:
    """Estimate CSV and similar formats as one sheet."""
    text = decode(raw).replace("\0", "")
    sample = _QUOTED.sub("", text[:_SAMPLE_CHARACTERS])
    # In "1,5;2,5" the comma is a decimal mark: another delimiter wins if it is at least half as frequent.
    delimiter = max(_DELIMITERS, key=lambda candidate: sample.count(candidate) * (1 if candidate == "," else 2.01))
    try:
        rows = csv.reader(io.StringIO(text, newline=None), delimiter=delimiter)
        cells = sum(1 for row in rows for cell in row if cell.strip())
    except csv.Error:  # a field of more than 128 KB, or a quote that is never closed
        cells = text.count(delimiter) + text.count("\n") + 1
    count = spreadsheet_count([math.ceil(cells * scale)], "csv")
    # The provider may return it as pages of text, which the page limit must not cut off.
    as_text = math.ceil(1.25 * scale * len(text) / MAX_PAGE_CHARACTERS) + EXTRA_HEADROOM
    return replace(count, headroom=max(count.headroom, as_text - count.pages))
