"""Recognizes a file of Outlook. It reads two small pieces of the file, so it is safe outside the sandbox."""

import struct
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import OLE_MAGIC, file_suffix

_HEADER: Final = struct.Struct("<30xH16xI")
"""Of a compound file: the size of a sector in bits, and the first sector of the directory."""
_SECTOR_BITS: Final = (9, 12)
_ENTRY_BYTES: Final = 128
_FIRST_ENTRIES: Final = 4
"""The smallest sector holds this many. Those of a message that is embedded in another document come later."""
_NAME_STARTS: Final = tuple(
    name.encode("utf-16-le") for name in ("__substg1.0_", "__properties_", "__nameid_", "__recip_", "__attach_")
)


def is_outlook_item(content: BinaryIO, filename: str) -> bool:
    """Whether a file is a message, an appointment or another item. Only if it is cut off does its name decide."""
    content.seek(0)
    header = content.read(_HEADER.size)
    if not header.startswith(OLE_MAGIC):
        return False
    entries = _first_entries(content, header)
    if len(entries) < _FIRST_ENTRIES * _ENTRY_BYTES:
        return file_suffix(filename) == ".msg"
    return any(entries.startswith(_NAME_STARTS, start) for start in range(0, len(entries), _ENTRY_BYTES))


def _first_entries(content: BinaryIO, header: bytes) -> bytes:
    if len(header) < _HEADER.size:
        return b""
    sector_bits, sector = _HEADER.unpack(header)
    if sector_bits not in _SECTOR_BITS:
        return b""
    content.seek((sector + 1) << sector_bits)  # The header takes the room of one sector.
    return content.read(_FIRST_ENTRIES * _ENTRY_BYTES)
