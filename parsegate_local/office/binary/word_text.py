"""Finds and replaces the text of a Word 97-2003 file by its piece table (``Clx`` in Microsoft's [MS-DOC])."""

import struct
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

_ONE_BYTE_TEXT: Final = 0x4000_0000
_SECOND_TABLE: Final = 0x0200
_FORMAT_PAGE_BYTES: Final = 512
_PIECE_TABLE: Final = 0x01A2
"""Where the file's header has its position and size."""
_STORY_LENGTHS: Final = 0x4C
_NOTE_TABLES: Final = (0xAA, 0xB2, 0x20A, 0x212)
"""Where the header lists the references and the texts of footnotes and endnotes."""
_STORIES: Final = ("body", "footnotes", "headers", "macros", "comments", "endnotes", "text boxes", "header text boxes")
"""The parts of the text, in the order of the file. Its header has their lengths, from ``ccpText`` to ``ccpHdrTxbx``."""
_PAGE_BREAK_BEFORE: Final = b"\x07\x24\x01"


class Piece(NamedTuple):
    """A stretch of text.

    Args:
        start: its first byte in the stream.
        end: the byte after its last.
        width: the bytes for each character, 1 or 2.
        position: how many characters of the document come before it.
        modifier: refers to formatting that applies to all of it (``Prm``).
    """

    start: int
    end: int
    width: int
    position: int
    modifier: int = 0

    def text(self, stream: bytes) -> str:
        """Return its characters."""
        return stream[self.start : self.end].decode("latin-1" if self.width == 1 else "utf-16-le", errors="replace")


def table_name(stream: bytes) -> str:
    """Return the name of the stream with a document's tables."""
    (flags,) = struct.unpack_from("<H", stream, 0x0A)
    return "1Table" if flags & _SECOND_TABLE else "0Table"


class Replacement(NamedTuple):
    """A text for as many characters from `position` on, with the properties of their run."""

    position: int
    text: str
    properties: bytes


def text_pieces(stream: bytes, table: bytes) -> Iterator[Piece]:
    """Yield the pieces in the order of the document. Raises `ValueError`, `IndexError` or `struct.error` for damage."""
    offset, _ = _read_modifiers(stream, table)
    count = (struct.unpack_from("<I", table, offset + 1)[0] - 4) // 12
    positions = struct.unpack_from(f"<{count + 1}I", table, offset + 5)
    descriptors = offset + 5 + 4 * (count + 1)
    for index, (first, last) in enumerate(pairwise(positions)):
        if last > len(stream) or last < first:
            raise ValueError("the piece table describes more text than the file has")
        start, modifier = struct.unpack_from("<IH", table, descriptors + 8 * index + 2)
        width = 2
        if start & _ONE_BYTE_TEXT:
            start = (start ^ _ONE_BYTE_TEXT) // 2
            width = 1
        yield Piece(start, start + width * (last - first), width, first, modifier)


def pieces_between(pieces: list[Piece], first: int, last: int) -> Iterator[Piece]:
    """Yield the parts of the pieces that hold the document's characters from `first` up to `last`."""
    for piece in pieces:
        position = max(first, piece.position)
        start = piece.start + piece.width * (position - piece.position)
        end = min(piece.end, piece.start + piece.width * (last - piece.position))
        if start < end:
            yield Piece(start, end, piece.width, position, piece.modifier)


def story_pieces(stream: bytes, table: bytes) -> dict[str, list[Piece]]:
    """Return the pieces of the body, the notes and the other parts of the text."""
    pieces = list(text_pieces(stream, table))
    lengths = struct.unpack_from(f"<{len(_STORIES)}I", stream, _STORY_LENGTHS)
    spans = pairwise(accumulate(lengths, initial=0))
    return {name: list(pieces_between(pieces, *span)) for name, span in zip(_STORIES, spans, strict=True)}


def format_pages(stream: bytes, table: bytes) -> Iterator[bytes]:
    """Yield each character format page (``ChpxFkp``)."""
    offset, size = struct.unpack_from("<II", stream, 0xFA)
    count = max(0, size - 4) // 8
    for number in set(struct.unpack_from(f"<{count}I", table, offset + 4 * (count + 1))):
        start = (number & 0x3F_FFFF) * _FORMAT_PAGE_BYTES
        if page := stream[start : start + _FORMAT_PAGE_BYTES]:
            yield page


def formatted_runs(page: bytes) -> Iterator[tuple[int, int, bytes]]:
    """Yield where each formatted run of a page starts and ends in the stream, and its properties."""
    count = page[-1]
    for index, (start, end) in enumerate(pairwise(struct.unpack_from(f"<{count + 1}I", page))):
        if position := 2 * page[4 * (count + 1) + index]:
            yield start, end, page[position + 1 : position + 1 + page[position]]


def replace_text(stream: bytes, table: bytes, replacements: Sequence[Replacement]) -> tuple[bytes, bytes]:
    """Return both streams with a new piece for each replacement. They must be in order, and must not overlap.

    Most text has one byte for each character, so the new text is appended. No character changes its position.
    """
    stored = list(text_pieces(stream, table))
    _, modifiers = _read_modifiers(stream, table)
    indexes: dict[bytes, int] = {}
    text = bytearray(stream)
    pieces: list[Piece] = []
    position = 0
    for replacement in replacements:
        pieces += pieces_between(stored, position, replacement.position)
        index = indexes.setdefault(replacement.properties, len(modifiers) + len(indexes))
        encoded = replacement.text.encode("utf-16-le")
        pieces.append(Piece(len(text), len(text) + len(encoded), 2, replacement.position, 2 * index + 1))
        text += encoded
        position = replacement.position + len(replacement.text)
    length = stored[-1].position + (stored[-1].end - stored[-1].start) // stored[-1].width
    pieces += pieces_between(stored, position, length)
    piece_table = _piece_table([*modifiers, *indexes], pieces, length)
    struct.pack_into("<II", text, _PIECE_TABLE, len(table), len(piece_table))
    return bytes(text), table + piece_table


def with_body(stream: bytes, table: bytes, body: Iterable[Piece]) -> tuple[bytes, bytes]:
    """Return both streams of a document that has only these pieces. They keep their formatting."""
    pieces = []
    length = 0
    for piece in body:
        pieces.append(piece._replace(position=length))
        length += (piece.end - piece.start) // piece.width
    _, modifiers = _read_modifiers(stream, table)
    piece_table = _piece_table(modifiers, pieces, length)
    text = bytearray(stream)
    struct.pack_into("<II", text, _PIECE_TABLE, len(table), len(piece_table))
    struct.pack_into(f"<{len(_STORIES)}I", text, _STORY_LENGTHS, length, *[0] * (len(_STORIES) - 1))
    for position in _NOTE_TABLES:
        struct.pack_into("<II", text, position, 0, 0)
    return bytes(text), table + piece_table


def _read_modifiers(stream: bytes, table: bytes) -> tuple[int, list[bytes]]:
    """Return where the list of pieces starts, and the formatting that comes before it (``Prc``)."""
    (offset,) = struct.unpack_from("<I", stream, _PIECE_TABLE)
    modifiers = []
    while table[offset] == 1:
        start = offset + 3
        offset = start + struct.unpack_from("<H", table, offset + 1)[0]
        modifiers.append(table[start:offset])
    return offset, modifiers


def _piece_table(modifiers: list[bytes], pieces: list[Piece], length: int) -> bytes:
    entries = bytearray(struct.pack(f"<{len(pieces) + 1}I", *(piece.position for piece in pieces), length))
    for piece in pieces:
        start = piece.start if piece.width == 2 else (2 * piece.start) | _ONE_BYTE_TEXT
        entries += struct.pack("<2xIH", start, piece.modifier)
    formatting = b"".join(struct.pack("<BH", 1, len(modifier)) + modifier for modifier in modifiers)
    return formatting + struct.pack("<BI", 2, len(entries)) + entries


def count_page_starts(stream: bytes, table: bytes) -> int:
    """Count the paragraphs formatted to start a page, from the paragraph format pages (``PapxFkp``)."""
    offset, size = struct.unpack_from("<II", stream, 0x0102)
    count, starts = max(0, size - 4) // 8, 0
    for number in set(struct.unpack_from(f"<{count}I", table, offset + 4 * (count + 1))):
        start = (number & 0x3F_FFFF) * _FORMAT_PAGE_BYTES
        page = stream[start : start + _FORMAT_PAGE_BYTES]
        paragraphs = page[-1]
        for index in range(paragraphs):
            if position := 2 * page[4 * (paragraphs + 1) + 13 * index]:
                end = position + 2 * page[position] if page[position] else position + 2 + 2 * page[position + 1]
                starts += _PAGE_BREAK_BEFORE in page[position:end]
    return starts
