"""Detects what anydoc misses in a Word 97-2003 file. The layout follows Microsoft's [MS-DOC]."""

import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

import olefile

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.binary.word_properties import format_pages
from parsegate_local.office.binary.word_text import story_pieces
from parsegate_local.office.computed_fields import is_equation_field
from parsegate_local.office.numerals import CODES_KNOWN_TO_ANYDOC
from parsegate_local.office.unread import (
    note_equation,
    note_object,
    note_stored_objects,
    note_text_box,
)

LOST_FORMATTING_WARNING: Final = (
    "The document has raised or lowered text, which the local parser reads as ordinary text in a DOC file. "
    "Numbers may be wrong. Save it as DOCX, or send it to the provider."
)
LOST_NUMERALS_WARNING: Final = (
    "The document defines lists with numerals such as 一 or ①, which the local parser writes as digits in a DOC file. "
    "Save it as DOCX, or send it to the provider."
)
_LIST_RECORD_BYTES: Final = 28
"""Of a list (``LSTF``), and of the fixed part of a level (``LVLF``)."""
_LOST_FORMATTING: Final = re.compile(rb"\x48\x2a[\x01\x02]")
"""``sprmCIss``, switched on."""
_FIELD_CODE: Final = re.compile("\x13([^\x13-\x15]*)(\x14[^\x15])?")
"""With the start of its result, if it has one."""
_WORD_CHARACTER: Final = re.compile(r"\w")


def check_old_word(ole: olefile.OleFileIO, stream: bytes, table: bytes) -> None:
    """Note a caveat for each kind of content that is lost. `stream` is the file's ``WordDocument``."""
    if any(_LOST_FORMATTING.search(_properties(page)) for page in format_pages(stream, table)):
        note_caveat(Caveat.IGNORED_STYLES, LOST_FORMATTING_WARNING)
    with suppress(IndexError, struct.error):  # damaged lists say nothing about the text
        if not CODES_KNOWN_TO_ANYDOC.issuperset(_list_numerals(stream, table)):
            note_caveat(Caveat.UNKNOWN_NUMBER_FORMAT, LOST_NUMERALS_WARNING)

    stories = story_pieces(stream, table)
    read_pieces = stories["body"] + stories["footnotes"] + stories["endnotes"]
    boxed_text = "".join(piece.text(stream) for piece in stories["text boxes"] + stories["header text boxes"])
    if _WORD_CHARACTER.search(_FIELD_CODE.sub(r"\2", boxed_text)):  # a floating object is a field in a text box
        note_text_box("DOCX")
    _check_fields(ole, "".join(piece.text(stream) for piece in read_pieces) + boxed_text)


def _check_fields(ole: olefile.OleFileIO, text: str) -> None:
    has_unnamed_object = False
    for code, result in _FIELD_CODE.findall(text):
        name, _, arguments = code.strip().partition(" ")
        if name == "EMBED":
            note_object(arguments.lstrip(' "'))
            has_unnamed_object |= not arguments
        elif not result and is_equation_field(code):
            note_equation()
    if has_unnamed_object:  # as LibreOffice writes them
        note_stored_objects(ole, "ObjectPool")


def _list_numerals(stream: bytes, table: bytes) -> Iterator[int]:
    """Yield the code of the numerals of each level of each list (``PlfLst``)."""
    offset, size = struct.unpack_from("<II", stream, 0x2E2)
    lists = struct.unpack_from("<H", table, offset)[0] if size else 0
    position = offset + 2 + lists * _LIST_RECORD_BYTES
    for start in range(offset + 2, position, _LIST_RECORD_BYTES):
        has_one_level = table[start + 26] & 1
        for _ in range(1 if has_one_level else 9):
            yield table[position + 4]
            position += _LIST_RECORD_BYTES + table[position + 24] + table[position + 25]
            (pattern_length,) = struct.unpack_from("<H", table, position)
            position += 2 + 2 * pattern_length


def _properties(page: bytes) -> bytes:
    """Return the properties of all runs on a format page."""
    count = page[-1]
    return page[5 * count + 4 :]
