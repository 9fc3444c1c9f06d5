"""Decodes the symbol fonts and inserted symbols of a Word 97-2003 file. The layout follows Microsoft's [MS-DOC]."""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator
from typing import Final

from parsegate_local.office.binary.word_properties import format_pages, formatted_runs, style_definitions
from parsegate_local.office.binary.word_text import Piece, Replacement, replace_text, story_pieces
from parsegate_local.office.computed_fields import computed_text, symbol_field
from parsegate_local.office.unread import note_missing_sign
from parsegate_local.writing.symbol_fonts import decode_symbols, inserted_sign, is_symbol_font

_FIELD_CODE: Final = re.compile("\x13([^\x13-\x15]*)(\x14?\x15)?")
"""With the end of the field, if it has no result."""
_NOT_IN_SYMBOL: Final = range(0x80, 0xA0)
"""The font Symbol has no signs where Windows has its dashes, quotation marks and bullet."""
_FONT_NAME_OFFSET: Final = 40
_FONT_PROPERTY: Final = re.compile(rb"\x4f\x4a(.[\0-\x03])", re.S)
"""``sprmCRgFtc0``"""
_STYLE_PROPERTY: Final = re.compile(rb"\x30\x4a(.[\0-\x0f])", re.S)
"""``sprmCIstd``"""
_SYMBOL_PROPERTY: Final = re.compile(rb"\x09\x6a(.[\0-\x03]..)", re.S)
"""``sprmCSymbol``: the font and code of an inserted symbol. The text has a bracket in its place."""


def decode_doc_symbols(stream: bytes, table: bytes) -> tuple[bytes, bytes]:
    """Return a document's ``WordDocument`` and its table, with the signs that its text shows."""
    stories = story_pieces(stream, table)
    read = [stories[name] for name in ("body", "footnotes", "endnotes")]
    replacements: dict[int, Replacement] = {}
    in_codes: set[int] = set()
    for story in filter(None, read):
        for field in _FIELD_CODE.finditer("".join(piece.units(stream) for piece in story)):
            position = story[0].position + field.start()
            in_codes.update(range(position, position + len(field[0])))
            if field[2] and symbol_field(field[1]):
                sign = computed_text(field[1], "")
                replacements[position] = Replacement(position, len(field[0]), sign, b"")
    fonts = _Fonts(stream, table)
    pieces = sorted(piece for story in read for piece in story)
    for position, character, properties in _symbol_characters(stream, table, pieces, fonts):
        if position not in in_codes and (sign := _sign(character, properties, fonts)) != character:
            replacements[position] = Replacement(position, 1, sign, properties)
    if not replacements:
        return stream, table
    return replace_text(stream, table, sorted(replacements.values()))


class _Fonts:
    """The symbol fonts, and the styles that name one. Their indexes are two bytes, as in the properties of a run."""

    def __init__(self, stream: bytes, table: bytes) -> None:
        self.names = dict(enumerate(_font_names(stream, table)))
        self._fonts = {struct.pack("<H", index): name for index, name in self.names.items() if is_symbol_font(name)}
        self._styles: dict[bytes, str] = {}
        for index, style in enumerate(style_definitions(stream, table)):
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


def _symbol_characters(
    stream: bytes, table: bytes, pieces: list[Piece], fonts: _Fonts
) -> Iterator[tuple[int, str, bytes]]:
    """Yield the position, character and properties of what may be a symbol. Bullets have their formats elsewhere."""
    for page in format_pages(stream, table):
        if not fonts.are_used_on(page) and not _SYMBOL_PROPERTY.search(page):
            continue
        for start, end, properties in formatted_runs(page):
            if not fonts.of_run(properties) and not _SYMBOL_PROPERTY.search(properties):
                continue
            for part in _parts_within(pieces, start, end):
                for position, character in enumerate(part.units(stream), start=part.position):
                    yield position, character, properties


def _sign(character: str, properties: bytes, fonts: _Fonts) -> str:
    """Return the sign that a character shows in a run."""
    inserted = _SYMBOL_PROPERTY.search(properties)
    if inserted and character == "(":
        index, code = struct.unpack("<HH", inserted[1])
        font = fonts.names.get(index, "")
        if sign := inserted_sign(font, code):
            return sign
        note_missing_sign(font)
        return ""
    font = fonts.of_run(properties)
    if font.lower() == "symbol" and ord(character) in _NOT_IN_SYMBOL:
        return character
    return decode_symbols(font, character)


def _parts_within(pieces: list[Piece], start: int, end: int) -> Iterator[Piece]:
    """Yield the parts that sorted pieces have within these bytes of the stream."""
    first = bisect_right(pieces, start, key=lambda piece: piece.end)
    last = bisect_right(pieces, end, key=lambda piece: piece.start)
    for piece in pieces[first:last]:
        yield piece.part(max(start, piece.start), min(end, piece.end))


def _font_names(stream: bytes, table: bytes) -> Iterator[str]:
    """Yield the name of each font (``SttbfFfn``)."""
    offset, size = struct.unpack_from("<II", stream, 0x112)
    count = struct.unpack_from("<H", table, offset)[0] if size else 0
    position = offset + 4
    for _ in range(count):
        end = position + 1 + table[position]
        yield table[position + _FONT_NAME_OFFSET : end].decode("utf-16-le", errors="replace").partition("\0")[0]
        position = end
