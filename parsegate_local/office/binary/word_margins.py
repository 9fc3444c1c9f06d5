"""Finds the headers and footers that a Word 97-2003 file shows. The layout follows Microsoft's [MS-DOC]."""

import re
import struct
from collections.abc import Iterator
from itertools import pairwise
from typing import Final, NamedTuple

from parsegate_local.office.binary.word_text import Piece, count_page_starts, pieces_between, story_pieces
from parsegate_local.office.word.headers import may_have_second_page, paragraph_lines

_SECTIONS: Final = 0xCA
"""Where the file's header has the position and size of ``PlcfSed``."""
_MARGINS: Final = 0xF2
"""The same for ``PlcfHdd``, which divides the text of all headers and footers."""
_SETTINGS: Final = 0x192
"""The same for ``Dop``. Its first bit gives even pages their own headers and footers."""
_NOTE_SEPARATORS: Final = 6
"""So many texts come before those of the first section."""
_SLOTS: Final = (
    *(("header", "even"), ("header", "default"), ("footer", "even"), ("footer", "default")),
    *(("header", "first"), ("footer", "first")),
)
"""The texts of each section, in order. An empty one continues that of the section before."""
_TITLE_PAGE: Final = b"\x0a\x30\x01"
"""``sprmSFTitlePage``, switched on."""
_SECTION_BYTES: Final = 12
_NO_PROPERTIES: Final = 0xFFFF_FFFF
_LINE_END: Final = re.compile("[\r\x0b]|\x07\x07")
"""Of a paragraph, a line or a table's row."""


class Margin(NamedTuple):
    """A header or a footer, as `kind` says."""

    kind: str
    text: str
    pieces: list[Piece]
    is_on_first_page: bool


def shown_doc_margins(stream: bytes, table: bytes) -> list[Margin]:
    """Return the distinct headers and footers that are on a page. Word keeps the text of the others in the file."""
    stories = story_pieces(stream, table)
    if not stories["headers"]:
        return []
    margins = [margin for margin in _enabled_margins(stream, table, stories["headers"]) if margin.text.strip()]
    first_page = [margin for margin in margins if margin.is_on_first_page]
    if margins != first_page and not _has_later_pages(stream, table, stories["body"]):
        margins = first_page
    return list({(margin.kind, margin.text): margin for margin in margins}.values())


def _enabled_margins(stream: bytes, table: bytes, pieces: list[Piece]) -> Iterator[Margin]:
    offset, size = struct.unpack_from("<II", stream, _MARGINS)
    bounds = [pieces[0].position + bound for bound in struct.unpack_from(f"<{size // 4}I", table, offset)]
    spans = pairwise(bounds[_NOTE_SEPARATORS:])
    offset, size = struct.unpack_from("<II", stream, _SETTINGS)
    has_even_pages = size > 0 and bool(table[offset] & 1)
    current: dict[tuple[str, str], list[Piece]] = {}
    for section, has_title_page in enumerate(_title_pages(stream, table)):
        for slot, (first, last) in zip(_SLOTS, spans, strict=False):
            if first < last:
                current[slot] = list(pieces_between(pieces, first, last))
        is_enabled = {"default": True, "even": has_even_pages, "first": has_title_page}
        first_pages = "first" if has_title_page else "default"
        for (kind, pages), margin in current.items():
            if is_enabled[pages]:
                text = "".join(piece.text(stream) for piece in margin)
                yield Margin(kind, text, margin, is_on_first_page=section == 0 and pages == first_pages)


def _title_pages(stream: bytes, table: bytes) -> Iterator[bool]:
    """Yield for each section whether its first page has its own header and footer."""
    offset, size = struct.unpack_from("<II", stream, _SECTIONS)
    count = max(0, size - 4) // (4 + _SECTION_BYTES)
    for index in range(count):
        (start,) = struct.unpack_from("<2xI", table, offset + 4 * (count + 1) + index * _SECTION_BYTES)
        length = 0 if start == _NO_PROPERTIES else struct.unpack_from("<H", stream, start)[0]
        yield _TITLE_PAGE in stream[start + 2 : start + 2 + length]


def _has_later_pages(stream: bytes, table: bytes, pieces: list[Piece]) -> bool:
    body = "".join(piece.text(stream) for piece in pieces)
    has_break = "\x0c" in body  # of a page or a section
    if has_break or count_page_starts(stream, table):
        return True
    lines = sum(paragraph_lines(len(line)) for line in _LINE_END.split(body))
    return may_have_second_page(lines, has_pictures="\x01" in body or "\x08" in body, adds_text=True)
