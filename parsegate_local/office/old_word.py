"""Detects the formatting in a Word 97-2003 file that anydoc ignores. The layout follows Microsoft's [MS-DOC]."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from typing import BinaryIO, Final

import olefile

LOST_FORMATTING_WARNING: Final = (
    "The document has raised, lowered or hidden text, which the local parser reads as ordinary text in a DOC file. "
    "Numbers may be wrong. Save it as DOCX, or send it to the provider."
)
_SECOND_TABLE: Final = 0x0200
_FORMAT_PAGE_BYTES: Final = 512
_LOST_FORMATTING: Final = re.compile(rb"\x48\x2a[\x01\x02]|\x3c\x08[\x01\x81]")
"""``sprmCIss`` and ``sprmCFVanish``, switched on."""


def old_word_warnings(content: BinaryIO) -> tuple[str, ...]:
    """Return the warnings for a compound file that was read. Other programs' files have none."""
    content.seek(0)
    try:
        with olefile.OleFileIO(content) as ole:
            is_lost = ole.exists("WordDocument") and any(map(_LOST_FORMATTING.search, _character_formats(ole)))
    except (OSError, ValueError, IndexError, struct.error):
        return ()
    return (LOST_FORMATTING_WARNING,) if is_lost else ()


def _character_formats(ole: olefile.OleFileIO) -> Iterator[bytes]:
    """Yield the properties on each character format page (``ChpxFkp``)."""
    stream = ole.openstream("WordDocument").read()
    (flags,) = struct.unpack_from("<H", stream, 0x0A)
    table = ole.openstream("1Table" if flags & _SECOND_TABLE else "0Table").read()
    offset, size = struct.unpack_from("<II", stream, 0xFA)
    count = max(0, size - 4) // 8
    for number in set(struct.unpack_from(f"<{count}I", table, offset + 4 * (count + 1))):
        start = (number & 0x3F_FFFF) * _FORMAT_PAGE_BYTES
        page = stream[start : start + _FORMAT_PAGE_BYTES]
        runs = page[-1]
        yield page[5 * runs + 4 :]
