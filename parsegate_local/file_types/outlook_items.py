"""Recognizes a file of Outlook. It reads small pieces of the file, so it is safe outside the sandbox."""

import struct
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import OLE_MAGIC, ZIP_MAGIC, file_kind, file_suffix
from parsegate_local.file_types.text_kind import is_mail_source

_HEADER: Final = struct.Struct("<30xH16xI")
"""Of a compound file: the size of a sector in bits, and the first sector of the directory."""
_SECTOR_BITS: Final = (9, 12)
_ENTRY_BYTES: Final = 128
_TYPE_OFFSET: Final = 66
_ROOT_TYPE: Final = 5
"""That of the first entry in every compound file."""
_FIRST_ENTRIES: Final = 4
"""The smallest sector holds this many. Those of a message that is embedded in another document come later."""
_NAME_STARTS: Final = tuple(
    name.encode("utf-16-le") for name in ("__substg1.0_", "__properties_", "__nameid_", "__recip_", "__attach_")
)


def is_outlook_item(content: BinaryIO, filename: str) -> bool:
    """Whether a file is a message, an appointment or another item. Only if it is damaged does its name decide."""
    is_named = file_suffix(filename) == ".msg"
    content.seek(0)
    header = content.read(_HEADER.size)
    if not header.startswith(OLE_MAGIC):
        return is_named and _has_lost_header(content, header, filename)
    entries = _first_entries(content, header)
    if len(entries) < _FIRST_ENTRIES * _ENTRY_BYTES:
        return is_named
    if is_named and entries[_TYPE_OFFSET] != _ROOT_TYPE:
        return True
    return any(entries.startswith(_NAME_STARTS, start) for start in range(0, len(entries), _ENTRY_BYTES))


def _has_lost_header(content: BinaryIO, header: bytes, filename: str) -> bool:
    """Whether a file without the header of a compound file is in no other format either."""
    if header.startswith((*ZIP_MAGIC, b"{\\rtf")):
        return False
    kind = file_kind(content, filename)
    if header.startswith(bytes(len(OLE_MAGIC))):
        return kind != "pdf"  # A long body makes the rest pass for text.
    return kind == "unknown" and not is_mail_source(content, filename)


def _first_entries(content: BinaryIO, header: bytes) -> bytes:
    if len(header) < _HEADER.size:
        return b""
    sector_bits, sector = _HEADER.unpack(header)
    if sector_bits not in _SECTOR_BITS:
        return b""
    content.seek((sector + 1) << sector_bits)  # The header takes the room of one sector.
    return content.read(_FIRST_ENTRIES * _ENTRY_BYTES)
