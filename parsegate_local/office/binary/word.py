"""Detects what anydoc misses in a Word 97-2003 file. The layout follows Microsoft's [MS-DOC]."""

from __future__ import annotations

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import suppress
from itertools import accumulate, pairwise
from typing import Final

import olefile

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.binary.word_text import Piece, pieces_between, text_pieces
from parsegate_local.office.computed_fields import is_equation_field, symbol_field
from parsegate_local.office.numerals import CODES_KNOWN_TO_ANYDOC
from parsegate_local.office.unread import (
    note_equation,
    note_misread_signs,
    note_object,
    note_stored_objects,
    note_text_box,
)
from parsegate_local.writing.symbol_fonts import inserted_sign, is_decoration, is_misread, is_symbol_font

LOST_FORMATTING_WARNING: Final = (
    "The document has raised, lowered or hidden text, which the local parser reads as ordinary text in a DOC file. "
    "Numbers may be wrong. Save it as DOCX, or send it to the provider."
)
LOST_NUMERALS_WARNING: Final = (
    "The document defines lists with numerals such as 一 or ①, which the local parser writes as digits in a DOC file. "
    "Save it as DOCX, or send it to the provider."
)
_SECOND_TABLE: Final = 0x0200
_FORMAT_PAGE_BYTES: Final = 512
_LIST_RECORD_BYTES: Final = 28
"""Of a list (``LSTF``), and of the fixed part of a level (``LVLF``)."""
_LOST_FORMATTING: Final = re.compile(rb"\x48\x2a[\x01\x02]|\x3c\x08[\x01\x81]")
"""``sprmCIss`` and ``sprmCFVanish``, switched on."""
_STORIES: Final = ("body", "footnotes", "headers", "macros", "comments", "endnotes", "text boxes")
"""The parts of the text, in the order of the file. Its header has their lengths, from ``ccpText`` to ``ccpTxbx``."""
_FIELD_CODE: Final = re.compile("\x13([^\x13-\x15]*)(\x14[^\x15])?")
"""With the start of its result, if it has one."""
_WORD_CHARACTER: Final = re.compile(r"\w")
_FONT_NAME_OFFSET: Final = 40
_FONT_PROPERTY: Final = re.compile(rb"\x4f\x4a(.[\0-\x03])", re.S)
"""``sprmCRgFtc0``"""
_STYLE_PROPERTY: Final = re.compile(rb"\x30\x4a(.[\0-\x0f])", re.S)
"""``sprmCIstd``"""
_SYMBOL_PROPERTY: Final = re.compile(rb"\x09\x6a(.[\0-\x03]..)", re.S)
"""``sprmCSymbol``: the font and code of an inserted symbol. The text has a bracket in its place."""


def check_old_word(ole: olefile.OleFileIO, stream: bytes) -> None:
    """Note a caveat for each kind of content that is lost. `stream` is the file's ``WordDocument``."""
    (flags,) = struct.unpack_from("<H", stream, 0x0A)
    table = ole.openstream("1Table" if flags & _SECOND_TABLE else "0Table").read()
    pages = list(_format_pages(stream, table))
    if any(_LOST_FORMATTING.search(_properties(page)) for page in pages):
        note_caveat(Caveat.IGNORED_STYLES, LOST_FORMATTING_WARNING)
    with suppress(IndexError, struct.error):  # damaged lists say nothing about the text
        if not CODES_KNOWN_TO_ANYDOC.issuperset(_list_numerals(stream, table)):
            note_caveat(Caveat.UNKNOWN_NUMBER_FORMAT, LOST_NUMERALS_WARNING)

    stories = _stories(stream, table)
    read_pieces = stories["body"] + stories["footnotes"] + stories["endnotes"]
    boxed_text = "".join(piece.text(stream) for piece in stories["text boxes"])
    if _WORD_CHARACTER.search(_FIELD_CODE.sub(r"\2", boxed_text)):  # a floating object is a field in a text box
        note_text_box("DOCX")
    _check_fields(ole, "".join(piece.text(stream) for piece in read_pieces) + boxed_text)
    _check_fonts(stream, pages, sorted(read_pieces), _Fonts(stream, table))


def _stories(stream: bytes, table: bytes) -> dict[str, list[Piece]]:
    pieces = list(text_pieces(stream, table))
    lengths = struct.unpack_from(f"<{len(_STORIES)}I", stream, 0x4C)
    spans = pairwise(accumulate(lengths, initial=0))
    return {name: list(pieces_between(pieces, *span)) for name, span in zip(_STORIES, spans, strict=True)}


def _check_fields(ole: olefile.OleFileIO, text: str) -> None:
    has_unnamed_object = False
    for code, result in _FIELD_CODE.findall(text):
        name, _, arguments = code.strip().partition(" ")
        if name == "EMBED":
            note_object(arguments.lstrip(' "'))
            has_unnamed_object |= not arguments
        elif result:
            continue
        elif is_equation_field(code):
            note_equation()
        elif inserted := symbol_field(code):
            _check_inserted_sign(*inserted)
    if has_unnamed_object:  # as LibreOffice writes them
        note_stored_objects(ole, "ObjectPool")


def _check_inserted_sign(font: str, code: int) -> None:
    if not is_decoration(inserted_sign(font, code)):
        note_misread_signs(font, "DOCX")


class _Fonts:
    """The symbol fonts, and the styles that name one. Their indexes are two bytes, as in the properties of a run."""

    def __init__(self, stream: bytes, table: bytes) -> None:
        self.names = dict(enumerate(_font_names(stream, table)))
        self._fonts = {struct.pack("<H", index): name for index, name in self.names.items() if is_symbol_font(name)}
        self._styles: dict[bytes, str] = {}
        for index, style in enumerate(_styles(stream, table)):
            font = _FONT_PROPERTY.search(style)
            if font and font[1] in self._fonts:
                self._styles[struct.pack("<H", index)] = self._fonts[font[1]]

    def are_used_on(self, page: bytes) -> bool:
        """Whether any run on a format page may have a symbol font."""
        if self._fonts.keys() & _FONT_PROPERTY.findall(page):
            return True
        return bool(self._styles.keys() & _STYLE_PROPERTY.findall(page))

    def of_run(self, properties: bytes) -> str:
        """Return a run's symbol font, or an empty string."""
        if font := _FONT_PROPERTY.search(properties):
            return self._fonts.get(font[1], "")
        style = _STYLE_PROPERTY.search(properties)
        return self._styles.get(style[1], "") if style else ""


def _check_fonts(stream: bytes, pages: list[bytes], pieces: list[Piece], fonts: _Fonts) -> None:
    """Look for text in a symbol font. The bullets of lists have their formats elsewhere."""
    for page in pages:
        if not fonts.are_used_on(page) and not _SYMBOL_PROPERTY.search(page):
            continue
        for start, end, properties in _runs(page):
            inserted = _SYMBOL_PROPERTY.search(properties)
            font = fonts.of_run(properties)
            if inserted and "(" in _text_at(stream, pieces, start, end):
                index, code = struct.unpack("<HH", inserted[1])
                _check_inserted_sign(fonts.names.get(index, ""), code)
            elif font and is_misread(font, _text_at(stream, pieces, start, end)):
                note_misread_signs(font, "DOCX")


def _text_at(stream: bytes, pieces: list[Piece], start: int, end: int) -> str:
    """Return the text that sorted pieces have within these bytes of the stream."""
    first = bisect_right(pieces, start, key=lambda piece: piece.end)
    last = bisect_right(pieces, end, key=lambda piece: piece.start)
    parts = (piece._replace(start=max(start, piece.start), end=min(end, piece.end)) for piece in pieces[first:last])
    return "".join(part.text(stream) for part in parts)


def _font_names(stream: bytes, table: bytes) -> Iterator[str]:
    """Yield the name of each font (``SttbfFfn``)."""
    offset, size = struct.unpack_from("<II", stream, 0x112)
    count = struct.unpack_from("<H", table, offset)[0] if size else 0
    position = offset + 4
    for _ in range(count):
        end = position + 1 + table[position]
        yield table[position + _FONT_NAME_OFFSET : end].decode("utf-16-le", errors="replace").partition("\0")[0]
        position = end


def _styles(stream: bytes, table: bytes) -> Iterator[bytes]:
    """Yield the definition of each style (``STSH``)."""
    offset, size = struct.unpack_from("<II", stream, 0xA2)
    if not size:
        return
    header_length, count = struct.unpack_from("<HH", table, offset)
    end = offset + 2 + header_length
    for _ in range(count):
        start = end + 2
        end = start + int.from_bytes(table[end:start], "little")
        yield table[start:end]


def _list_numerals(stream: bytes, table: bytes) -> Iterator[int]:
    """Yield the code of the numerals of each level of each list (``PlfLst``)."""
    offset, size = struct.unpack_from("<II", stream, 0x2E2)
    lists = struct.unpack_from("<H", table, offset)[0] if size else 0
    position = offset + 2 + lists * _LIST_RECORD_BYTES
    for start in range(offset + 2, position, _LIST_RECORD_BYTES):
        has_one_level = table[start + 26] & 1
        for _ in range(1 if has_one_level else 9):
            yield table[position + 4]
            position += _LIST_RECORD_BYTES + table[position + 24] + table[position + 25]
            (pattern_length,) = struct.unpack_from("<H", table, position)
            position += 2 + 2 * pattern_length


def _format_pages(stream: bytes, table: bytes) -> Iterator[bytes]:
    """Yield each character format page (``ChpxFkp``)."""
    offset, size = struct.unpack_from("<II", stream, 0xFA)
    count = max(0, size - 4) // 8
    for number in set(struct.unpack_from(f"<{count}I", table, offset + 4 * (count + 1))):
        start = (number & 0x3F_FFFF) * _FORMAT_PAGE_BYTES
        if page := stream[start : start + _FORMAT_PAGE_BYTES]:
            yield page


def _properties(page: bytes) -> bytes:
    """Return the properties of all runs on a format page."""
    count = page[-1]
    return page[5 * count + 4 :]


def _runs(page: bytes) -> Iterator[tuple[int, int, bytes]]:
    """Yield where each formatted run of a page starts and ends in the stream, and its properties."""
    count = page[-1]
    for index, (start, end) in enumerate(pairwise(struct.unpack_from(f"<{count + 1}I", page))):
        if position := 2 * page[4 * (count + 1) + index]:
            yield start, end, page[position + 1 : position + 1 + page[position]]
