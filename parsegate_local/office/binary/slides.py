"""Decodes the symbol fonts of a PowerPoint 97-2003 file, and notes its objects. The layout follows [MS-PPT].

Records are searched for by their headers, because walking through all of them takes longer than reading the file.
"""

import re
import struct
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Final

from parsegate_local.office.binary.slide_records import (
    HEADER_BYTES,
    current_records,
    read_record,
    record_starts,
    replace_bodies,
)
from parsegate_local.office.unread import note_binary_object, note_object
from parsegate_local.writing.symbol_fonts import decode_mixed, is_symbol_font

_CONTAINER: Final = 0xF
_DOCUMENT: Final = 0x03E8
_SLIDE: Final = 0x03EE
_NOTES: Final = 0x03F0
_OBJECT_STORAGE: Final = 0x1011
_WIDE_TEXT: Final = 0x0FA0
_TEXT_STYLES: Final = 0x0FA1
_NARROW_TEXT: Final = 0x0FA8

_FONT: Final = re.compile(rb"\xb7\x0f\x44\0\0\0(.{64})", re.S)
"""``FontEntityAtom``"""
_PROGRAM: Final = re.compile(rb"\x20\0\xba\x0f.\0\0\0((?:[\w.]\0)+)", re.S)
"""``ProgIDAtom``"""
_OBJECT_HEADER: Final = b"\xc3\x0f\x18\0\0\0"
"""``ExOleObjAtom``"""
_MAX_OBJECT_BYTES: Final = 64 * 1024
"""How much of an object is unpacked to find the name of its program. An equation takes a few kilobytes."""
_TEXT_HEADER: Final = re.compile(rb"\x9f\x0f\x04\0\0\0.\0\0\0", re.S)
"""``TextHeaderAtom``, which a text and its styles follow."""

# A format begins with a mask, which says which fields follow. These are their bits and sizes, in the order of the file.
_BULLET_FIELDS: Final = {0xF: 2, 0x80: 2, 0x10: 2, 0x40: 2, 0x20: 4}
_SPACING_FIELDS: Final = {0x800: 2, 0x1000: 2, 0x2000: 2, 0x4000: 2, 0x100: 2, 0x400: 2, 0x8000: 2}
_TAB_STOPS: Final = 0x10_0000
_LINE_FIELDS: Final = {0x1_0000: 2, 0xE_0000: 2, 0x20_0000: 2}
_TEXT_FONT: Final = 0x1_0000
_SIGN_FONT: Final = 0x80_0000
_CHARACTER_FIELDS: Final = {
    **{0xFFFF: 2, _TEXT_FONT: 2, 0x20_0000: 2, 0x40_0000: 2, _SIGN_FONT: 2},
    **{0x2_0000: 2, 0x4_0000: 4, 0x8_0000: 2},
}


def check_old_slides(stream: bytes) -> None:
    """Note a caveat for embedded objects."""
    records = current_records(stream, {_DOCUMENT, _OBJECT_STORAGE}).values()
    document = next((body for kind, body in records if kind == _DOCUMENT), b"")
    _check_objects(document, [body for kind, body in records if kind == _OBJECT_STORAGE])


def decode_ppt_symbols(stream: bytes, current_user: bytes) -> tuple[bytes, bytes]:
    """Return a presentation's two streams with the signs that its texts show. A bullet is no part of the text."""
    records = current_records(stream, {_DOCUMENT, _SLIDE, _NOTES})
    document = next((body for kind, body in records.values() if kind == _DOCUMENT), b"")
    names = (name.decode("utf-16-le", errors="replace").partition("\0")[0] for name in _FONT.findall(document))
    fonts = {index: name for index, name in enumerate(names) if is_symbol_font(name)}
    if not fonts:
        return stream, current_user
    bodies = {
        start: _decoded_container(body, fonts) for start, (_, body) in records.items() if _has_symbols(body, fonts)
    }
    return replace_bodies(stream, current_user, bodies) if bodies else (stream, current_user)


def _check_objects(document: bytes, storages: list[bytes]) -> None:
    programs = _PROGRAM.findall(document)
    for program in programs:
        note_object(program.decode("utf-16-le"))
    if not programs and _OBJECT_HEADER in document:  # LibreOffice names the program only within the object
        for storage in storages:
            with suppress(zlib.error):
                note_binary_object(zlib.decompressobj().decompress(storage[4:], _MAX_OBJECT_BYTES))


def _has_symbols(container: bytes, fonts: Mapping[int, str]) -> bool:
    return any(_decoded_text(records, 0, fonts) for records in _TEXT_HEADER.split(container)[1:])


def _decoded_container(container: bytes, fonts: Mapping[int, str]) -> bytes:
    result = bytearray()
    for position in record_starts(container):
        options = container[position : position + 2]
        kind, body = read_record(container, position)
        if options[0] & _CONTAINER == _CONTAINER:
            body = _decoded_container(body, fonts)
        elif text := _decoded_text(container, position, fonts):
            kind, body = _WIDE_TEXT, text
        result += options + struct.pack("<HI", kind, len(body)) + body
    return bytes(result)


def _decoded_text(records: bytes, position: int, fonts: Mapping[int, str]) -> bytes | None:
    """Return in UTF-16 what a record shows, if it is a text that its styles change."""
    kind, text = read_record(records, position)
    if kind not in {_WIDE_TEXT, _NARROW_TEXT}:
        return None
    next_kind, styles = read_record(records, position + HEADER_BYTES + len(text))
    if next_kind != _TEXT_STYLES or not any(struct.pack("<H", index) in styles for index in fonts):
        return None
    if kind == _NARROW_TEXT:
        text = text.decode("latin-1").encode("utf-16-le")
    shown = bytearray(text)
    for start, end, run_fonts in _runs(text, styles):
        text_font = fonts.get(run_fonts.get(_TEXT_FONT, -1), "")
        sign_font = fonts.get(run_fonts.get(_SIGN_FONT, -1), text_font)
        run = text[start:end].decode("utf-16-le", errors="surrogatepass")
        run = decode_mixed(run, ascii_font=text_font, latin_font=text_font, private_font=sign_font)
        shown[start:end] = run.encode("utf-16-le", errors="surrogatepass")
    return None if shown == text else bytes(shown)


def _runs(text: bytes, styles: bytes) -> Iterator[tuple[int, int, dict[int, int]]]:
    """Yield the bytes at which each run of a text starts and ends, and the index of each kind of font that it names."""
    position = _skip_paragraph_formats(styles, len(text) // 2)
    start = 0
    while start < len(text) and position + 8 <= len(styles):
        length, mask = struct.unpack_from("<II", styles, position)
        size, font_offsets = _character_layout(mask)
        fields = styles[position + 8 : position + 8 + size]
        indexes = {kind: int.from_bytes(fields[offset : offset + 2], "little") for kind, offset in font_offsets.items()}
        yield start, start + 2 * length, indexes
        position += 8 + size
        start += 2 * length


def _skip_paragraph_formats(styles: bytes, text_length: int) -> int:
    """Return where the character formats begin. The paragraphs cover one more character than the text has."""
    position = covered = 0
    while covered <= text_length and position + 10 <= len(styles):
        length, mask = struct.unpack_from("<I2xI", styles, position)
        covered += length
        before_tabs, after_tabs = _paragraph_layout(mask)
        position += 10 + before_tabs
        if mask & _TAB_STOPS:
            position += 2 + 4 * int.from_bytes(styles[position : position + 2], "little")
        position += after_tabs
    return position


@lru_cache
def _paragraph_layout(mask: int) -> tuple[int, int]:
    """Return the bytes that a paragraph format has before and after its tab stops."""
    return _size(mask, _BULLET_FIELDS) + _size(mask, _SPACING_FIELDS), _size(mask, _LINE_FIELDS)


@lru_cache
def _character_layout(mask: int) -> tuple[int, Mapping[int, int]]:
    """Return the size of a character format, and where each of its fonts is."""
    position = 0
    font_offsets = {}
    for bits, size in _CHARACTER_FIELDS.items():
        if mask & bits:
            if bits in {_TEXT_FONT, _SIGN_FONT}:
                font_offsets[bits] = position
            position += size
    return position, font_offsets


def _size(mask: int, fields: Mapping[int, int]) -> int:
    return sum(size for bits, size in fields.items() if mask & bits)
