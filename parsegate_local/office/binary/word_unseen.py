"""Erases the tracked deletions and the hidden text of a Word 97-2003 file. The layout follows Microsoft's [MS-DOC]."""

import re
import struct
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from typing import Final, NamedTuple

from parsegate_local.office.binary.word_properties import (
    Formatting,
    all_paragraphs,
    all_runs,
    format_pages,
    operands,
    style_definitions,
    style_run_properties,
)
from parsegate_local.office.binary.word_text import Piece, piece_modifiers, text_pieces, without_notes

_DELETED: Final = 0x0800
"""``sprmCFRMarkDel``"""
_HIDDEN: Final = 0x083C
"""``sprmCFVanish``"""
_CHARACTER_STYLE: Final = 0x4A30
"""``sprmCIstd``"""
_IN_TABLE: Final = 0x2416
"""``sprmPFInTable``"""
_ROW_END: Final = 0x2417
"""``sprmPFTtp``"""
_SHORT_MODIFIERS: Final = {0x41: _DELETED, 0x5C: _HIDDEN}
"""The same properties, as a fast save stores them in the piece table (``Prm0``)."""
_AS_STYLE: Final = 0x80
_OPPOSITE_OF_STYLE: Final = 0x81
_SWITCHED_ON: Final = re.compile(rb"[\x00\x3c]\x08[\x01\x81]")
"""Either property. Other bytes can match too, so this only shows which files need no closer look."""

_NOTHING: Final = "\x1f"
"""An optional hyphen, which anydoc leaves out. It fits in one byte, so no text has to move."""
_ERASABLE: Final = re.compile("[^\r\x07\x0c\x13-\x15]")
"""The ends of paragraphs, cells and sections stay, and so do the marks of fields, which must remain paired."""
_UP_TO_PARAGRAPH_END: Final = re.compile("[^\r\x07]*[\r\x07]|[^\r\x07]+")


class _Run(NamedTuple):
    piece: Piece
    is_deleted: bool
    is_hidden: bool

    @property
    def is_unseen(self) -> bool:
        return self.is_deleted or self.is_hidden


class _Paragraph(NamedTuple):
    runs: list[_Run]
    is_in_table: bool
    is_row_end: bool
    is_cell_end: bool


def erase_unseen_text(stream: bytes, table: bytes) -> tuple[bytes, bytes]:
    """Return a document's ``WordDocument`` and its table, as if all changes were accepted and hidden text removed."""
    hidden_styles = _hidden_styles(stream, table)
    if not hidden_styles and not _may_have_unseen_runs(stream, table):
        return stream, table
    paragraphs = list(_paragraphs(stream, table, hidden_styles))
    unseen = [run.piece for paragraph in paragraphs for run in paragraph.runs if run.is_unseen]
    erased = bytearray(stream)
    for piece in unseen:
        _write(erased, piece, _ERASABLE.sub(_NOTHING, piece.units(stream)))
    for piece in (*_deleted_ends(paragraphs), *_unseen_rows(paragraphs)):
        _write(erased, piece, _NOTHING * piece.length)
    return bytes(erased), without_notes(stream, table, unseen)


def _may_have_unseen_runs(stream: bytes, table: bytes) -> bool:
    if any(map(_SWITCHED_ON.search, format_pages(stream, table))):
        return True
    return any(piece.modifier for piece in text_pieces(stream, table))


def _write(stream: bytearray, piece: Piece, text: str) -> None:
    encoded = text.encode("latin-1" if piece.width == 1 else "utf-16-le")
    stream[piece.start : piece.start + len(encoded)] = encoded


def _deleted_ends(paragraphs: list[_Paragraph]) -> Iterator[Piece]:
    """Yield the end of each paragraph that joins the next one. No text runs on into a table or out of a cell."""
    for paragraph, following in pairwise(paragraphs):
        last = paragraph.runs[-1]
        if last.is_deleted and not paragraph.is_cell_end and paragraph.is_in_table == following.is_in_table:
            yield last.piece.last_character()


def _unseen_rows(paragraphs: list[_Paragraph]) -> Iterator[Piece]:
    """Yield the pieces of each table row that is deleted or hidden as a whole, with the ends of its cells."""
    row: list[_Run] = []
    for paragraph in paragraphs:
        if paragraph.is_in_table:
            row += paragraph.runs
        if paragraph.is_row_end:
            if all(run.is_unseen for run in row):
                yield from (run.piece for run in row)
            row = []


def _paragraphs(stream: bytes, table: bytes, hidden_styles: set[int]) -> Iterator[_Paragraph]:
    """Yield the paragraphs of all stories. A paragraph's properties are those of its last character."""
    paragraph_formats = Formatting(all_paragraphs(stream, table))
    run_formats = Formatting(all_runs(stream, table))
    modifiers = piece_modifiers(stream, table)
    read = cache(operands)
    for pieces in _paragraph_pieces(stream, table):
        end = pieces[-1].last_character()
        properties = paragraph_formats.at(end.start)
        style = int.from_bytes(properties[:2], "little")
        runs = []
        for piece in pieces:
            changes = _changes(piece.modifier, modifiers)
            for start, stop, run_properties in run_formats.between(piece.start, piece.end):
                values = read(run_properties) | changes
                # A character style switches the paragraph style's value over.
                is_hidden_by_style = (style in hidden_styles) != (values.get(_CHARACTER_STYLE) in hidden_styles)
                is_deleted = _is_on(values.get(_DELETED), by_style=False)
                is_hidden = _is_on(values.get(_HIDDEN), by_style=is_hidden_by_style)
                runs.append(_Run(piece.part(start, stop), is_deleted, is_hidden))
        values = read(properties[2:])
        is_cell_end = end.text(stream) == "\x07"
        is_in_table = is_cell_end or bool(values.get(_IN_TABLE))
        # A wide row's properties are stored elsewhere, and then not even that it is in a table is stated here.
        is_row_end = is_cell_end and bool(values.get(_ROW_END) or not values.get(_IN_TABLE))
        yield _Paragraph(runs, is_in_table, is_row_end, is_cell_end)


def _paragraph_pieces(stream: bytes, table: bytes) -> Iterator[list[Piece]]:
    pieces = []
    for piece in text_pieces(stream, table):
        for text in _UP_TO_PARAGRAPH_END.finditer(piece.units(stream)):
            pieces.append(piece.part(piece.start + piece.width * text.start(), piece.start + piece.width * text.end()))
            if text[0].endswith(("\r", "\x07")):
                yield pieces
                pieces = []
    if pieces:
        yield pieces


def _changes(modifier: int, modifiers: list[bytes]) -> dict[int, int]:
    """Return the properties that a fast save has added to a whole piece (``Prm``)."""
    index = modifier >> 1
    if modifier & 1:
        return operands(modifiers[index]) if index < len(modifiers) else {}
    code = _SHORT_MODIFIERS.get(index & 0x7F)
    return {} if code is None else {code: modifier >> 8}


def _hidden_styles(stream: bytes, table: bytes) -> set[int]:
    """Return the indexes of the styles that hide text, by their own definition or by that of a base style."""
    definitions = dict(enumerate(style_definitions(stream, table)))
    own = {
        index: operands(style_run_properties(stream, table, definition)).get(_HIDDEN)
        for index, definition in definitions.items()
        if struct.pack("<H", _HIDDEN) in definition
    }
    if not own:
        return set()

    @cache
    def is_hidden(index: int) -> bool:
        if not definitions.get(index):
            return False
        base = int.from_bytes(definitions.pop(index)[2:4], "little") >> 4  # removed, in case the bases form a loop
        return _is_on(own.get(index), by_style=is_hidden(base))

    return set(filter(is_hidden, list(definitions)))


def _is_on(value: int | None, *, by_style: bool) -> bool:
    """Resolve a switch (``ToggleOperand``)."""
    if value is None or value == _AS_STYLE:
        return by_style
    return not by_style if value == _OPPOSITE_OF_STYLE else value == 1
