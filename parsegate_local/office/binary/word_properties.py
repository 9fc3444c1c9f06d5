"""Reads the run, paragraph and style formats of a Word 97-2003 file. The layout follows Microsoft's [MS-DOC]."""

import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import Final, NamedTuple

_PAGE_BYTES: Final = 512
_RUN_PAGES: Final = 0xFA
"""Where the file's header has the position and size of ``PlcBteChpx``."""
_PARAGRAPH_PAGES: Final = 0x102
"""The same for ``PlcBtePapx``."""
_STYLES: Final = 0xA2
"""The same for ``STSH``."""
_OPERAND_BYTES: Final = (1, 1, 2, 4, 2, 2, None, 3)
"""By the top three bits of a property's code. None means that the operand starts with its length."""
_TABLE_DEFINITION: Final = 0xD608
"""``sprmTDefTable``, whose length takes two bytes."""
_PARAGRAPH_STYLE: Final = 1


class Formatted(NamedTuple):
    """A run or a paragraph: where it starts and ends in the stream, and its properties (``grpprl``).

    Those of a paragraph follow the two bytes of its style's index.
    """

    start: int
    end: int
    properties: bytes


class Formatting:
    """Finds runs or paragraphs by their place in the stream."""

    def __init__(self, stretches: Iterable[Formatted]) -> None:
        self._stretches = sorted(stretches)
        self._ends = [stretch.end for stretch in self._stretches]

    def at(self, offset: int) -> bytes:
        """Return the properties of the character at a byte of the stream."""
        return next(self.between(offset, offset + 1)).properties

    def between(self, start: int, end: int) -> Iterator[Formatted]:
        """Divide these bytes of the stream where their properties change."""
        for index in range(bisect_right(self._ends, start), len(self._ends)):
            stretch = self._stretches[index]
            if stretch.start >= end:
                break
            if start < stretch.start:
                yield Formatted(start, stretch.start, b"")
            yield Formatted(max(start, stretch.start), min(end, stretch.end), stretch.properties)
            start = stretch.end
        if start < end:
            yield Formatted(start, end, b"")


def format_pages(stream: bytes, table: bytes) -> Iterator[bytes]:
    """Yield each character format page (``ChpxFkp``)."""
    return _pages(stream, table, _RUN_PAGES)


def formatted_runs(page: bytes) -> Iterator[Formatted]:
    """Yield the runs of a character format page that have properties."""
    count = page[-1]
    for index, (start, end) in enumerate(pairwise(struct.unpack_from(f"<{count + 1}I", page))):
        if position := 2 * page[4 * (count + 1) + index]:
            yield Formatted(start, end, page[position + 1 : position + 1 + page[position]])


def all_runs(stream: bytes, table: bytes) -> Iterator[Formatted]:
    """Yield the runs that have properties, in any order."""
    for page in format_pages(stream, table):
        yield from formatted_runs(page)


def all_paragraphs(stream: bytes, table: bytes) -> Iterator[Formatted]:
    """Yield the paragraphs that have properties (``PapxFkp``), in any order."""
    for page in _pages(stream, table, _PARAGRAPH_PAGES):
        count = page[-1]
        for index, (start, end) in enumerate(pairwise(struct.unpack_from(f"<{count + 1}I", page))):
            position = 2 * page[4 * (count + 1) + 13 * index]
            if position and page[position]:
                yield Formatted(start, end, page[position + 1 : position + 2 * page[position]])
            elif position:  # the length is in the next byte
                yield Formatted(start, end, page[position + 2 : position + 2 + 2 * page[position + 1]])


def operands(properties: bytes) -> dict[int, int]:
    """Return the value of each property with a fixed size, by its code (``Sprm``)."""
    values = {}
    position = 0
    while position + 2 < len(properties):
        code = int.from_bytes(properties[position : position + 2], "little")
        position += 2
        size = _OPERAND_BYTES[code >> 13]
        if size is not None:
            values[code] = int.from_bytes(properties[position : position + size], "little")
        elif code == _TABLE_DEFINITION:
            size = 1 + int.from_bytes(properties[position : position + 2], "little")
        else:
            size = 1 + properties[position]
        position += size
    return values


def style_definitions(stream: bytes, table: bytes) -> Iterator[bytes]:
    """Yield the definition of each style (``STD``). That of an unused index is empty."""
    offset, size = struct.unpack_from("<II", stream, _STYLES)
    if not size:
        return
    header_length, count = struct.unpack_from("<HH", table, offset)
    end = offset + 2 + header_length
    for _ in range(count):
        start = end + 2
        end = start + int.from_bytes(table[end:start], "little")
        yield table[start:end]


def style_run_properties(stream: bytes, table: bytes, definition: bytes) -> bytes:
    """Return the properties that the definition of a paragraph style or a character style gives to runs."""
    (offset,) = struct.unpack_from("<I", stream, _STYLES)
    (name_position,) = struct.unpack_from("<H", table, offset + 4)
    (name_length,) = struct.unpack_from("<H", definition, name_position)
    position = name_position + 2 + 2 * name_length + 2
    if definition[2] & 0x0F == _PARAGRAPH_STYLE:  # its paragraph properties come first, padded to an even length
        (length,) = struct.unpack_from("<H", definition, position)
        position += 2 + length + length % 2
    length = int.from_bytes(definition[position : position + 2], "little")
    return definition[position + 2 : position + 2 + length]


def _pages(stream: bytes, table: bytes, header_position: int) -> Iterator[bytes]:
    offset, size = struct.unpack_from("<II", stream, header_position)
    count = max(0, size - 4) // 8
    for number in set(struct.unpack_from(f"<{count}I", table, offset + 4 * (count + 1))):
        start = (number & 0x3F_FFFF) * _PAGE_BYTES
        if page := stream[start : start + _PAGE_BYTES]:
            yield page
