"""Finds and replaces the records of a PowerPoint 97-2003 file. The layout follows Microsoft's [MS-PPT]."""

import struct
from bisect import bisect_left
from collections.abc import Collection, Iterator, Mapping
from itertools import accumulate
from typing import Final

HEADER_BYTES: Final = 8

_HEADER: Final = struct.Struct("<2xHI")
"""A record's type and length."""
_PERSIST_DIRECTORY: Final = 0x1772
_USER_EDIT: Final = 0x0FF5
_EDIT_POINTERS: Final = (HEADER_BYTES + 8, HEADER_BYTES + 12)
"""Where an edit has the positions of the previous edit and of its directory."""
_LAST_EDIT_POINTER: Final = 16
"""Within the stream ``Current User``."""


def read_record(data: bytes, position: int) -> tuple[int, bytes]:
    """Return a record's type and body. Past the end, the type is 0."""
    start = position + HEADER_BYTES
    if start > len(data):
        return 0, b""
    kind, length = _HEADER.unpack_from(data, position)
    return kind, data[start : start + length]


def record_starts(data: bytes) -> Iterator[int]:
    """Yield the positions of the records in a stream or a container, without those within them."""
    position = 0
    while position + HEADER_BYTES <= len(data):
        yield position
        position += HEADER_BYTES + _HEADER.unpack_from(data, position)[1]


def current_records(stream: bytes, kinds: Collection[int]) -> dict[int, tuple[int, bytes]]:
    """Return the records of these types by position. A fast save leaves their earlier versions in the file."""
    starts: list[int] = []
    by_id: dict[int, int] = {}
    for position in record_starts(stream):
        kind, _ = _HEADER.unpack_from(stream, position)
        if kind == _PERSIST_DIRECTORY:
            by_id.update((id_, _read_pointer(stream, pointer)) for id_, pointer in _directory(stream, position))
        elif kind in kinds:
            starts.append(position)
    current = set(by_id.values() or starts)
    return {start: read_record(stream, start) for start in starts if start in current}


def replace_bodies(stream: bytes, current_user: bytes, bodies: Mapping[int, bytes]) -> tuple[bytes, bytes]:
    """Return both streams with new bodies for the records at these positions, and with corrected pointers."""
    starts = sorted(bodies)
    lengths = {start: len(read_record(stream, start)[1]) for start in starts}
    shifts = list(accumulate((len(bodies[start]) - lengths[start] for start in starts), initial=0))

    def move(data: bytearray, pointer: int) -> None:
        target = _read_pointer(data, pointer)
        struct.pack_into("<I", data, pointer, target + shifts[bisect_left(starts, target)])

    result = bytearray(stream)
    for pointer in _pointers(stream):
        move(result, pointer)
    for start in reversed(starts):
        body = bodies[start]
        result[start + 4 : start + HEADER_BYTES + lengths[start]] = struct.pack("<I", len(body)) + body
    user = bytearray(current_user)
    if len(user) >= _LAST_EDIT_POINTER + 4:
        move(user, _LAST_EDIT_POINTER)
    return bytes(result), bytes(user)


def _pointers(stream: bytes) -> Iterator[int]:
    """Yield each place at which the position of a record is stored."""
    for position in record_starts(stream):
        kind, _ = _HEADER.unpack_from(stream, position)
        if kind == _PERSIST_DIRECTORY:
            yield from (pointer for _, pointer in _directory(stream, position))
        elif kind == _USER_EDIT:
            yield from (position + offset for offset in _EDIT_POINTERS)


def _directory(stream: bytes, start: int) -> Iterator[tuple[int, int]]:
    """Yield the id of each record that was saved, and the place at which its position is stored."""
    position = start + HEADER_BYTES
    end = position + len(read_record(stream, start)[1])
    while position < end:
        count, first_id = divmod(_read_pointer(stream, position), 1 << 20)
        yield from enumerate(range(position + 4, position + 4 + 4 * count, 4), start=first_id)
        position += 4 + 4 * count


def _read_pointer(data: bytes | bytearray, position: int) -> int:
    return int(struct.unpack_from("<I", data, position)[0])
