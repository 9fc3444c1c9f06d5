"""Detects what anydoc misses in a PowerPoint 97-2003 file. The layout follows Microsoft's [MS-PPT].

Records are searched for by their headers, because walking through all of them takes longer than reading the file.
"""

from __future__ import annotations

import re
import struct
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Final

from parsegate_local.office.unread import note_binary_object, note_misread_signs, note_object
from parsegate_local.writing.symbol_fonts import is_misread, is_symbol_font, private_characters

_HEADER: Final = struct.Struct("<2xHI")
"""A record's type and length."""
_DOCUMENT: Final = 0x03E8
_SLIDE: Final = 0x03EE
_NOTES: Final = 0x03F0
_OBJECT_STORAGE: Final = 0x1011
_PERSIST_DIRECTORY: Final = 0x1772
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
    """Note a caveat for embedded objects, and for text in a symbol font. A bullet is no part of the text."""
    records = list(_current_records(stream))
    document = next((body for kind, body in records if kind == _DOCUMENT), b"")
    _check_objects(document, [body for kind, body in records if kind == _OBJECT_STORAGE])
    names = (name.decode("utf-16-le", errors="replace").partition("\0")[0] for name in _FONT.findall(document))
    fonts = {index: name for index, name in enumerate(names) if is_symbol_font(name)}
    if not fonts:
        return
    for kind, body in records:
        if kind == _OBJECT_STORAGE:
            continue
        for text, styles in _styled_texts(body):
            if font := _misread_font(text, styles, fonts):
                note_misread_signs(font, "PPTX")
                return


def _check_objects(document: bytes, storages: list[bytes]) -> None:
    programs = _PROGRAM.findall(document)
    for program in programs:
        note_object(program.decode("utf-16-le"))
    if not programs and _OBJECT_HEADER in document:  # LibreOffice names the program only within the object
        for storage in storages:
            with suppress(zlib.error):
                note_binary_object(zlib.decompressobj().decompress(storage[4:], _MAX_OBJECT_BYTES))


def _current_records(stream: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the document, slides, notes and objects. A fast save leaves their earlier versions in the file."""
    starts: list[int] = []
    by_id: dict[int, int] = {}
    position = 0
    while position + _HEADER.size <= len(stream):
        kind, length = _HEADER.unpack_from(stream, position)
        if kind == _PERSIST_DIRECTORY:
            by_id.update(_directory_entries(_record(stream, position)[1]))
        elif kind in {_DOCUMENT, _SLIDE, _NOTES, _OBJECT_STORAGE}:
            starts.append(position)
        position += _HEADER.size + length
    current = set(by_id.values() or starts)
    return (_record(stream, start) for start in starts if start in current)


def _directory_entries(directory: bytes) -> Iterator[tuple[int, int]]:
    """Yield the id and position of each record that was saved."""
    position = 0
    while position < len(directory):
        (entry,) = struct.unpack_from("<I", directory, position)
        count, first_id = divmod(entry, 1 << 20)
        yield from enumerate(struct.unpack_from(f"<{count}I", directory, position + 4), start=first_id)
        position += 4 + 4 * count


def _record(data: bytes, position: int) -> tuple[int, bytes]:
    """Return a record's type and body. Past the end, the type is 0."""
    start = position + _HEADER.size
    if start > len(data):
        return 0, b""
    kind, length = _HEADER.unpack_from(data, position)
    return kind, data[start : start + length]


def _styled_texts(container: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield each text that has styles, in UTF-16, and those styles."""
    for records in _TEXT_HEADER.split(container)[1:]:
        kind, text = _record(records, 0)
        next_kind, styles = _record(records, _HEADER.size + len(text))
        if next_kind != _TEXT_STYLES:
            continue
        if kind == _WIDE_TEXT:
            yield text, styles
        elif kind == _NARROW_TEXT:
            yield text.decode("latin-1").encode("utf-16-le"), styles


def _misread_font(text: bytes, styles: bytes, fonts: Mapping[int, str]) -> str:
    """Return the first of these fonts in which a run shows other signs than its characters, or an empty string."""
    if not any(struct.pack("<H", index) in styles for index in fonts):
        return ""
    position = _skip_paragraph_formats(styles, len(text) // 2)
    start = 0
    while start < len(text) and position + 8 <= len(styles):
        length, mask = struct.unpack_from("<II", styles, position)
        position += 8
        size, font_offsets = _character_layout(mask)
        for kind, offset in font_offsets.items():
            index = int.from_bytes(styles[position + offset : position + offset + 2], "little")
            if font := fonts.get(index):
                run = text[start : start + 2 * length].decode("utf-16-le", errors="replace")
                if is_misread(font, run if kind == _TEXT_FONT else private_characters(run)):
                    return font
        position += size
        start += 2 * length
    return ""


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
