"""Writes the ticks and choices of a Word 97-2003 file into its text. The layout follows Microsoft's [MS-DOC]."""

import re
import struct
from typing import Final

from parsegate_local.office.binary.word_properties import Formatting, all_runs, operands
from parsegate_local.office.binary.word_text import Replacement, pieces_between, replace_text, text_pieces
from parsegate_local.office.forms import CHECK_BOX, UNCHANGED, chosen_entry, note_unread_form, tick

_FORM_FIELD: Final = re.compile("\x13 *FORM(?:CHECKBOX|DROPDOWN)[^\x01\x13-\x15]*(\x01)?[^\x13-\x15]*\x14?\x15", re.I)
"""A field without a result. The properties of the character 0x01 say where its state is stored."""
_DATA_LOCATION: Final = 0x6A03
"""``sprmCPicLocation``"""
_VERSION: Final = b"\xff\xff\xff\xff"
"""The start of ``FFData``. A field from Word 95 has another layout."""
_TEXTS_BEFORE_ENTRIES: Final = 5
"""The field's format, two help texts and two macros."""


def fill_doc_forms(stream: bytes, table: bytes, data: bytes) -> tuple[bytes, bytes]:
    """Return a document's ``WordDocument`` and its table, with text for each check box and drop-down list.

    Args:
        data: the stream ``Data``.
    """
    pieces = list(text_pieces(stream, table))
    fields = list(_FORM_FIELD.finditer("".join(piece.units(stream) for piece in pieces)))
    if not fields:
        return stream, table
    runs = Formatting(all_runs(stream, table))
    replacements = []
    for field in fields:
        try:
            (anchor,) = pieces_between(pieces, *field.span(1))
            text = _shown_text(data, operands(runs.at(anchor.start))[_DATA_LOCATION])
        except LookupError, ValueError, struct.error:
            note_unread_form()
        else:
            replacements.append(Replacement(field.start(), len(field[0]), text, b""))
    return replace_text(stream, table, replacements)


def _shown_text(data: bytes, location: int) -> str:
    """Read a field's state (``NilPICFAndBinData`` with ``FFData``)."""
    (header_bytes,) = struct.unpack_from("<4xH", data, location)
    version, bits = struct.unpack_from("<4sH", data, location + header_bytes)
    if version != _VERSION:
        raise ValueError("the field's data has an unknown layout")
    position = _after_text(data, location + header_bytes + 10)  # its name
    (default,) = struct.unpack_from("<H", data, position)
    state = bits >> 2 & 0x1F
    if state == UNCHANGED:
        state = default
    if bits & 0x03 == CHECK_BOX:
        return tick(state == 1)
    position += 2
    for _ in range(_TEXTS_BEFORE_ENTRIES):
        position = _after_text(data, position)
    return chosen_entry(_entries(data, position), state) or ""


def _after_text(data: bytes, position: int) -> int:
    """Return the end of a text that has its length before it and a null character after it (``Xstz``)."""
    length: int = struct.unpack_from("<H", data, position)[0]
    return position + 2 + 2 * length + 2


def _entries(data: bytes, position: int) -> list[str]:
    """Return the entries of a drop-down list (``STTB``)."""
    (count,) = struct.unpack_from("<2xH", data, position)
    end = position + 6
    entries = []
    for _ in range(count):
        start = end + 2
        end = start + 2 * struct.unpack_from("<H", data, end)[0]
        entries.append(data[start:end].decode("utf-16-le", errors="replace"))
    return entries
