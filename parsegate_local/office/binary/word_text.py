"""Finds and replaces the text of a Word 97-2003 file by its piece table (``Clx`` in Microsoft's [MS-DOC])."""

import re
import struct
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, chain, pairwise
from typing import Final, NamedTuple

from parsegate_local.office.binary.word_properties import all_paragraphs

_ONE_BYTE_TEXT: Final = 0x4000_0000
_SECOND_TABLE: Final = 0x0200
_PIECE_TABLE: Final = 0x01A2
"""Where the file's header has its position and size."""
_STORY_LENGTHS: Final = 0x4C
_NOTE_TABLES: Final = {"footnotes": (0xAA, 0xB2), "endnotes": (0x20A, 0x212)}
"""Where the header lists the notes' references in the body, and the starts of their texts in their own story."""
_NOWHERE: Final = 0x7FFF_FFFF
"""A position after the end of any text."""
_STORIES: Final = ("body", "footnotes", "headers", "macros", "comments", "endnotes", "text boxes", "header text boxes")
"""The parts of the text, in the order of the file. Its header has their lengths, from ``ccpText`` to ``ccpHdrTxbx``."""
_PAGE_BREAK_BEFORE: Final = b"\x07\x24\x01"
_TWO_UNITS: Final = re.compile("[\U00010000-\U0010ffff]")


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

    @property
    def length(self) -> int:
        """How many positions it takes."""
        return (self.end - self.start) // self.width

    def text(self, stream: bytes) -> str:
        """Return its characters."""
        return stream[self.start : self.end].decode("latin-1" if self.width == 1 else "utf-16-le", errors="replace")

    def units(self, stream: bytes) -> str:
        """Return its text with a character for each position. An emoji takes two."""
        return _TWO_UNITS.sub("\ufffd\ufffd", self.text(stream))

    def part(self, start: int, end: int) -> Piece:
        """Return the part of it that has these bytes of the stream."""
        return Piece(start, end, self.width, self.position + (start - self.start) // self.width, self.modifier)

    def last_character(self) -> Piece:
        """Return the part that has only its last character."""
        return self.part(self.end - self.width, self.end)


def table_name(stream: bytes) -> str:
    """Return the name of the stream with a document's tables."""
    (flags,) = struct.unpack_from("<H", stream, 0x0A)
    return "1Table" if flags & _SECOND_TABLE else "0Table"


class Replacement(NamedTuple):
    """A text for `length` characters from `position` on, with the properties of their run."""

    position: int
    length: int
    text: str
    properties: bytes


def has_piece_table(stream: bytes) -> bool:
    """Whether a document lists its pieces. Without that, anydoc reads its text as one piece."""
    size: int = struct.unpack_from("<4xI", stream, _PIECE_TABLE)[0]
    return size > 0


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


def piece_modifiers(stream: bytes, table: bytes) -> list[bytes]:
    """Return the properties to which the `modifier` of a piece can refer."""
    return _read_modifiers(stream, table)[1]


def replace_text(stream: bytes, table: bytes, replacements: Sequence[Replacement]) -> tuple[bytes, bytes]:
    """Return both streams with a new piece for each replacement. They must be in order, and must not overlap.

    Most text has one byte for each character, so the new text is appended. If its length differs, the stories and
    the notes move with it. Other tables, such as that of the headers, do not, because anydoc reads none of them.
    """
    stored = list(text_pieces(stream, table))
    modifiers = piece_modifiers(stream, table)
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
        position = replacement.position + replacement.length
    pieces += pieces_between(stored, position, _NOWHERE)
    piece_table = _piece_table([*modifiers, *indexes], pieces)
    struct.pack_into("<II", text, _PIECE_TABLE, len(table), len(piece_table))
    new_table = bytearray(table + piece_table)
    _move_positions(text, new_table, replacements)
    return bytes(text), bytes(new_table)


def without_notes(stream: bytes, table: bytes, pieces: list[Piece]) -> bytes:
    """Return a table in which no note has its reference in these pieces. They must be in the document's order."""
    starts = [piece.position for piece in pieces]
    new_table = bytearray(table)
    for references, _ in _NOTE_TABLES.values():
        for offset, position in _listed_positions(stream, table, references, entry_bytes=2):
            index = bisect_right(starts, position) - 1
            if index >= 0 and position < starts[index] + pieces[index].length:
                struct.pack_into("<I", new_table, offset, _NOWHERE)
    return bytes(new_table)


def with_body(stream: bytes, table: bytes, body: Iterable[Piece]) -> tuple[bytes, bytes]:
    """Return both streams of a document that has only these pieces. They keep their formatting."""
    pieces = list(body)
    length = sum(piece.length for piece in pieces)
    piece_table = _piece_table(piece_modifiers(stream, table), pieces)
    text = bytearray(stream)
    struct.pack_into("<II", text, _PIECE_TABLE, len(table), len(piece_table))
    struct.pack_into(f"<{len(_STORIES)}I", text, _STORY_LENGTHS, length, *[0] * (len(_STORIES) - 1))
    for position in chain.from_iterable(_NOTE_TABLES.values()):
        struct.pack_into("<II", text, position, 0, 0)
    return bytes(text), table + piece_table


def _move_positions(stream: bytearray, table: bytearray, replacements: Sequence[Replacement]) -> None:
    """Move the bounds of the stories and the notes, in place, by what the replacements before them have added."""
    starts = [replacement.position for replacement in replacements]
    growths = (len(new.text.encode("utf-16-le")) // 2 - new.length for new in replacements)
    added = list(accumulate(growths, initial=0))

    def moved(position: int) -> int:
        return position + added[bisect_left(starts, position)]

    layout = f"<{len(_STORIES)}I"
    bounds = list(accumulate(struct.unpack_from(layout, stream, _STORY_LENGTHS), initial=0))
    struct.pack_into(layout, stream, _STORY_LENGTHS, *(moved(end) - moved(start) for start, end in pairwise(bounds)))
    for story, (references, texts) in _NOTE_TABLES.items():
        for offset, position in _listed_positions(stream, table, references, entry_bytes=2):
            struct.pack_into("<I", table, offset, moved(position))
        start = bounds[_STORIES.index(story)]
        for offset, position in _listed_positions(stream, table, texts, entry_bytes=0):
            struct.pack_into("<I", table, offset, moved(start + position) - moved(start))


def _listed_positions(
    stream: bytes | bytearray, table: bytes | bytearray, header_position: int, *, entry_bytes: int
) -> Iterator[tuple[int, int]]:
    """Yield each position of a list (``PLC``), after its own offset in the table."""
    start, size = struct.unpack_from("<II", stream, header_position)
    count = (size + entry_bytes) // (4 + entry_bytes)  # there is one more position than there are entries
    for index, position in enumerate(struct.unpack_from(f"<{count}I", table, start) if count else ()):
        yield start + 4 * index, position


def _read_modifiers(stream: bytes, table: bytes) -> tuple[int, list[bytes]]:
    """Return where the list of pieces starts, and the formatting that comes before it (``Prc``)."""
    (offset,) = struct.unpack_from("<I", stream, _PIECE_TABLE)
    modifiers = []
    while table[offset] == 1:
        start = offset + 3
        offset = start + struct.unpack_from("<H", table, offset + 1)[0]
        modifiers.append(table[start:offset])
    return offset, modifiers


def _piece_table(modifiers: list[bytes], pieces: list[Piece]) -> bytes:
    positions = accumulate((piece.length for piece in pieces), initial=0)
    entries = bytearray(struct.pack(f"<{len(pieces) + 1}I", *positions))
    for piece in pieces:
        start = piece.start if piece.width == 2 else (2 * piece.start) | _ONE_BYTE_TEXT
        entries += struct.pack("<2xIH", start, piece.modifier)
    formatting = b"".join(struct.pack("<BH", 1, len(modifier)) + modifier for modifier in modifiers)
    return formatting + struct.pack("<BI", 2, len(entries)) + entries


def count_page_starts(stream: bytes, table: bytes) -> int:
    """Count the paragraphs that are formatted to start a page."""
    return sum(_PAGE_BREAK_BEFORE in paragraph.properties for paragraph in all_paragraphs(stream, table))
