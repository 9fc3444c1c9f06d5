"""Detects the formatting in a Word 97-2003 file that anydoc ignores. The layout follows Microsoft's [MS-DOC]."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import BinaryIO, Final

import olefile

from parsegate_local.office.numerals import CODES_KNOWN_TO_ANYDOC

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


def old_word_warnings(content: BinaryIO) -> tuple[str, ...]:
    """Return the warnings for a compound file that was read. Other programs' files have none."""
    content.seek(0)
    warnings = []
    with suppress(OSError, ValueError, IndexError, struct.error), olefile.OleFileIO(content) as ole:
        stream = ole.openstream("WordDocument").read()
        (flags,) = struct.unpack_from("<H", stream, 0x0A)
        table = ole.openstream("1Table" if flags & _SECOND_TABLE else "0Table").read()
        if any(map(_LOST_FORMATTING.search, _character_formats(stream, table))):
            warnings.append(LOST_FORMATTING_WARNING)
        if not CODES_KNOWN_TO_ANYDOC.issuperset(_list_numerals(stream, table)):
            warnings.append(LOST_NUMERALS_WARNING)
    return tuple(warnings)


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


def _character_formats(stream: bytes, table: bytes) -> Iterator[bytes]:
    """Yield the properties on each character format page (``ChpxFkp``)."""
    offset, size = struct.unpack_from("<II", stream, 0xFA)
    count = max(0, size - 4) // 8
    for number in set(struct.unpack_from(f"<{count}I", table, offset + 4 * (count + 1))):
        start = (number & 0x3F_FFFF) * _FORMAT_PAGE_BYTES
        page = stream[start : start + _FORMAT_PAGE_BYTES]
        runs = page[-1]
        yield page[5 * runs + 4 :]
