"""Decodes the symbol fonts and inserted symbols of a Word 97-2003 file. The layout follows Microsoft's [MS-DOC]."""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator
from typing import Final

from parsegate_local.office.binary.word_text import (
    Piece,
    Replacement,
    format_pages,
    formatted_runs,
    replace_text,
    story_pieces,
)
from parsegate_local.office.computed_fields import computed_text, symbol_field
from parsegate_local.office.unread import note_missing_sign
from parsegate_local.writing.symbol_fonts import decode_symbols, inserted_sign, is_symbol_font

_NOTHING: Final = "\u200b"
"""Stands for a character that is removed, because no text may move."""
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
        for field in _FIELD_CODE.finditer("".join(_units(stream, piece) for piece in story)):
            position = story[0].position + field.start()
            in_codes.update(range(position, position + len(field[0])))
            if field[2] and symbol_field(field[1]):
                sign = computed_text(field[1], "")
                replacements[position] = Replacement(position, sign.ljust(len(field[0]), _NOTHING), b"")
    fonts = _Fonts(stream, table)
    pieces = sorted(piece for story in read for piece in story)
    for position, character, properties in _symbol_characters(stream, table, pieces, fonts):
        if position not in in_codes and (sign := _sign(character, properties, fonts)) != character:
            replacements[position] = Replacement(position, sign, properties)
    if not replacements:
        return stream, table
    return replace_text(stream, table, sorted(replacements.values()))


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
                for position, character in enumerate(_units(stream, part), start=part.position):
                    yield position, character, properties


def _sign(character: str, properties: bytes, fonts: _Fonts) -> str:
    """Return the one character that another one shows in a run."""
    inserted = _SYMBOL_PROPERTY.search(properties)
    if inserted and character == "(":
        index, code = struct.unpack("<HH", inserted[1])
        font = fonts.names.get(index, "")
        if sign := inserted_sign(font, code):
            return sign
        note_missing_sign(font)
        return _NOTHING
    font = fonts.of_run(properties)
    if font.lower() == "symbol" and ord(character) in _NOT_IN_SYMBOL:
        return character
    return decode_symbols(font, character)


def _parts_within(pieces: list[Piece], start: int, end: int) -> Iterator[Piece]:
    """Yield the parts that sorted pieces have within these bytes of the stream."""
    first = bisect_right(pieces, start, key=lambda piece: piece.end)
    last = bisect_right(pieces, end, key=lambda piece: piece.start)
    for piece in pieces[first:last]:
        skipped = max(0, start - piece.start)
        position = piece.position + skipped // piece.width
        yield Piece(piece.start + skipped, min(end, piece.end), piece.width, position)


def _units(stream: bytes, piece: Piece) -> str:
    """Return a piece's text with a character for each position. An emoji takes two."""
    return re.sub("[\U00010000-\U0010ffff]", "\ufffd\ufffd", piece.text(stream))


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
