"""Finds and replaces the records of a PowerPoint 97-2003 file. The layout follows Microsoft's [MS-PPT]."""

import struct
from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import accumulate
from typing import Final, NamedTuple

HEADER_BYTES: Final = 8
DOCUMENT: Final = 0x03E8
SLIDE: Final = 0x03EE
NOTES: Final = 0x03F0

_CONTAINER: Final = 0xF
_HEADER: Final = struct.Struct("<2xHI")
"""A record's type and length."""
_PERSIST_DIRECTORY: Final = 0x1772
_USER_EDIT: Final = 0x0FF5
_PREVIOUS_EDIT_POINTER: Final = HEADER_BYTES + 8
_DIRECTORY_POINTER: Final = HEADER_BYTES + 12
"""Where an edit has the positions of the previous edit and of its directory."""
_LAST_EDIT_POINTER: Final = 16
"""Within the stream ``Current User``."""


class Record(NamedTuple):
    """A record, whose `options` hold its version and its instance."""

    kind: int
    body: bytes
    options: int = 0

    @property
    def is_container(self) -> bool:
        """Whether its body is a list of records."""
        return self.options & _CONTAINER == _CONTAINER

    @property
    def instance(self) -> int:
        """A number whose meaning depends on the record's type, such as the type of a shape."""
        return self.options >> 4

    def __bytes__(self) -> bytes:
        return struct.pack("<HHI", self.options, self.kind, len(self.body)) + self.body


def records_in(container: bytes) -> Iterator[Record]:
    """Yield the records in a container's body, without those within them."""
    for position in record_starts(container):
        options = int.from_bytes(container[position : position + 2], "little")
        yield Record(*read_record(container, position), options)


def find_record(container: bytes, kind: int) -> Record:
    """Return the first record of a type in a container's body. A missing one has an empty body."""
    return next((record for record in records_in(container) if record.kind == kind), Record(kind, b""))


def join_records(records: Iterable[Record]) -> bytes:
    """Return the body of a container with these records."""
    return b"".join(map(bytes, records))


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


def current_records(stream: bytes, current_user: bytes, kinds: Collection[int]) -> dict[int, tuple[int, bytes]]:
    """Return the records of these types by position. A fast save leaves their earlier versions in the file."""
    starts = positions_by_id(stream, current_user).values() or record_starts(stream)
    records = {}
    end = 0
    for start in sorted(starts):
        if start >= end and _kind_at(stream, start) in kinds:  # in a damaged file, they may overlap
            kind, body = read_record(stream, start)
            records[start] = kind, body
            end = start + HEADER_BYTES + len(body)
    return records


def positions_by_id(stream: bytes, current_user: bytes) -> dict[int, int]:
    """Return where the current version of each record is, by the id with which other records refer to it."""
    entries = (entry for edit in _edits(stream, current_user) for entry in _directory(stream, edit))
    return {id_: _read_pointer(stream, pointer) for id_, pointer in entries}


def replace_bodies(stream: bytes, current_user: bytes, bodies: Mapping[int, bytes]) -> tuple[bytes, bytes]:
    """Return both streams with new bodies for the records at these positions, and with corrected pointers."""
    starts = sorted(bodies)
    lengths = {start: len(read_record(stream, start)[1]) for start in starts}
    shifts = list(accumulate((len(bodies[start]) - lengths[start] for start in starts), initial=0))

    def move(data: bytearray, pointer: int) -> None:
        target = _read_pointer(data, pointer)
        struct.pack_into("<I", data, pointer, target + shifts[bisect_left(starts, target)])

    result = bytearray(stream)
    for pointer in set(_pointers(stream, current_user)):
        move(result, pointer)
    for start in reversed(starts):
        body = bodies[start]
        result[start + 4 : start + HEADER_BYTES + lengths[start]] = struct.pack("<I", len(body)) + body
    user = bytearray(current_user)
    if len(user) >= _LAST_EDIT_POINTER + 4:
        move(user, _LAST_EDIT_POINTER)
    return bytes(result), bytes(user)


def _edits(stream: bytes, current_user: bytes) -> list[int]:
    """Return the position of each save's record, the oldest first.

    Each points to the one before. Walking through the stream is the last resort, because it may have gaps.
    """
    edits: dict[int, None] = {}
    position = int.from_bytes(current_user[_LAST_EDIT_POINTER : _LAST_EDIT_POINTER + 4], "little")
    while position not in edits and _kind_at(stream, position) == _USER_EDIT:
        edits[position] = None
        position = _read_pointer(stream, position + _PREVIOUS_EDIT_POINTER)
    if edits:
        return list(reversed(edits))
    return [start for start in record_starts(stream) if _kind_at(stream, start) == _USER_EDIT]


def _pointers(stream: bytes, current_user: bytes) -> Iterator[int]:
    """Yield each place at which the position of a record is stored."""
    for edit in _edits(stream, current_user):
        yield edit + _PREVIOUS_EDIT_POINTER
        yield edit + _DIRECTORY_POINTER
        yield from (pointer for _, pointer in _directory(stream, edit))


def _directory(stream: bytes, edit: int) -> Iterator[tuple[int, int]]:
    """Yield the id of each record that an edit saved, and the place at which its position is stored."""
    start = _read_pointer(stream, edit + _DIRECTORY_POINTER)
    kind, body = read_record(stream, start)
    if kind != _PERSIST_DIRECTORY:
        return
    position = start + HEADER_BYTES
    end = position + len(body)
    while position < end:
        count, first_id = divmod(_read_pointer(stream, position), 1 << 20)
        yield from enumerate(range(position + 4, position + 4 + 4 * count, 4), start=first_id)
        position += 4 + 4 * count


def _kind_at(stream: bytes, position: int) -> int:
    kind, _ = read_record(stream[position : position + HEADER_BYTES], 0)
    return kind


def _read_pointer(data: bytes | bytearray, position: int) -> int:
    return int(struct.unpack_from("<I", data, position)[0])
