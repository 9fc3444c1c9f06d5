"""Finds the text of a Word 97-2003 file by its piece table (``Clx`` in Microsoft's [MS-DOC])."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from itertools import pairwise
from typing import Final, NamedTuple

_ONE_BYTE_TEXT: Final = 0x4000_0000


class Piece(NamedTuple):
    """A stretch of text.

    Args:
        start: its first byte in the stream.
        end: the byte after its last.
        width: the bytes for each character, 1 or 2.
        position: how many characters of the document come before it.
    """

    start: int
    end: int
    width: int
    position: int

    def text(self, stream: bytes) -> str:
        """Return its characters."""
        return stream[self.start : self.end].decode("latin-1" if self.width == 1 else "utf-16-le", errors="replace")


def text_pieces(stream: bytes, table: bytes) -> Iterator[Piece]:
    """Yield the pieces in the order of the document. Raises `ValueError`, `IndexError` or `struct.error` for damage."""
    (offset,) = struct.unpack_from("<I", stream, 0x01A2)
    while table[offset] == 1:  # formatting comes first
        offset += 3 + struct.unpack_from("<H", table, offset + 1)[0]
    count = (struct.unpack_from("<I", table, offset + 1)[0] - 4) // 12
    positions = struct.unpack_from(f"<{count + 1}I", table, offset + 5)
    descriptors = offset + 5 + 4 * (count + 1)
    for index, (first, last) in enumerate(pairwise(positions)):
        if last > len(stream) or last < first:
            raise ValueError("the piece table describes more text than the file has")
        (start,) = struct.unpack_from("<I", table, descriptors + 8 * index + 2)
        width = 2
        if start & _ONE_BYTE_TEXT:
            start = (start ^ _ONE_BYTE_TEXT) // 2
            width = 1
        yield Piece(start, start + width * (last - first), width, first)


def pieces_between(pieces: list[Piece], first: int, last: int) -> Iterator[Piece]:
    """Yield the parts of the pieces that hold the document's characters from `first` up to `last`."""
    for piece in pieces:
        position = max(first, piece.position)
        start = piece.start + piece.width * (position - piece.position)
        end = min(piece.end, piece.start + piece.width * (last - piece.position))
        if start < end:
            yield Piece(start, end, piece.width, position)
