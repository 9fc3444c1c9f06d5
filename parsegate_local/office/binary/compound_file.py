"""Writes a compound file (Microsoft's [MS-CFB]) for anydoc. olefile cannot change the size of a stream."""

import math
import struct
from collections.abc import Mapping
from typing import Final

_SECTOR_BYTES: Final = 4096
"""Also the minimum size of a stream. A shorter one would need a second kind of sector."""
_LISTED_TABLE_SECTORS: Final = 109
"""As many as the header can name. They address 436 MiB."""
_TABLE_SECTOR: Final = 0xFFFF_FFFD
_END: Final = 0xFFFF_FFFE
_FREE: Final = 0xFFFF_FFFF
_ROOT: Final = 5
_STREAM: Final = 2


def compound_file(streams: Mapping[str, bytes]) -> bytes:
    """Return a file with up to 31 streams, each filled up with zeros to whole sectors."""
    names = sorted(streams, key=lambda name: (len(name), name.upper()))  # readers search the directory in this order
    directory = _entry("Root Entry", _ROOT, child=1)
    next_sectors = [_END]  # the directory is the first sector
    contents = []
    for number, name in enumerate(names, start=1):
        start = len(next_sectors)
        count = max(1, math.ceil(len(streams[name]) / _SECTOR_BYTES))
        right = number + 1 if number < len(names) else _FREE
        directory += _entry(name, _STREAM, right=right, start=start, size=count * _SECTOR_BYTES)
        next_sectors += [*range(start + 1, start + count), _END]
        contents.append(streams[name].ljust(count * _SECTOR_BYTES, b"\0"))
    table_count = math.ceil(len(next_sectors) / (_SECTOR_BYTES // 4 - 1))  # each also has an entry for itself
    table_sectors = range(len(next_sectors), len(next_sectors) + table_count)
    next_sectors += [_TABLE_SECTOR] * table_count
    table = struct.pack(f"<{len(next_sectors)}I", *next_sectors).ljust(table_count * _SECTOR_BYTES, b"\xff")
    return b"".join([_header(table_sectors), directory.ljust(_SECTOR_BYTES, b"\0"), *contents, table])


def _header(table_sectors: range) -> bytes:
    signature = bytes.fromhex("d0cf11e0a1b11ae1")
    version = struct.pack("<16x5H6x", 0x3E, 4, 0xFFFE, 12, 6)  # with the byte order, and the sectors' sizes in bits
    places = struct.pack("<9I", 1, len(table_sectors), 0, 0, _SECTOR_BYTES, _END, 0, _END, 0)
    unused = [_FREE] * (_LISTED_TABLE_SECTORS - len(table_sectors))
    listed = struct.pack(f"<{_LISTED_TABLE_SECTORS}I", *table_sectors, *unused)
    return (signature + version + places + listed).ljust(_SECTOR_BYTES, b"\0")


def _entry(name: str, kind: int, *, right: int = _FREE, child: int = _FREE, start: int = _END, size: int = 0) -> bytes:
    encoded = name.encode("utf-16-le")
    return struct.pack("<64sHBB3I36xIQ", encoded, len(encoded) + 2, kind, 1, _FREE, right, child, start, size)
