"""Rewrites a PowerPoint 97-2003 file for anydoc, and notes its objects. The layout follows Microsoft's [MS-PPT].

Where possible, records are searched for by their headers, because walking through all of them takes longer than
reading the file.
"""

import re
import zlib
from contextlib import suppress
from typing import Final

from parsegate_local.office.binary.slide_records import (
    DOCUMENT,
    NOTES,
    SLIDE,
    current_records,
    positions_by_id,
    replace_bodies,
)
from parsegate_local.office.binary.slide_tables import arrange_tables
from parsegate_local.office.binary.slide_text import rewrite_texts, symbol_fonts
from parsegate_local.office.binary.slide_visibility import erase_hidden_slides
from parsegate_local.office.unread import note_binary_object, note_object

_OBJECT_STORAGE: Final = 0x1011
_PROGRAM: Final = re.compile(rb"\x20\0\xba\x0f.\0\0\0((?:[\w.]\0)+)", re.S)
"""``ProgIDAtom``"""
_OBJECT_HEADER: Final = b"\xc3\x0f\x18\0\0\0"
"""``ExOleObjAtom``"""
_MAX_OBJECT_BYTES: Final = 64 * 1024
"""How much of an object is unpacked to find the name of its program. An equation takes a few kilobytes."""


def check_old_slides(stream: bytes, current_user: bytes) -> None:
    """Note a caveat for embedded objects."""
    records = current_records(stream, current_user, {DOCUMENT, _OBJECT_STORAGE}).values()
    document = next((body for kind, body in records if kind == DOCUMENT), b"")
    _check_objects(document, [body for kind, body in records if kind == _OBJECT_STORAGE])


def rewrite_slides(stream: bytes, current_user: bytes) -> tuple[bytes, bytes]:
    """Return a presentation's two streams without hidden slides, and with its texts and tables as they are shown."""
    records = current_records(stream, current_user, {DOCUMENT, SLIDE, NOTES})
    erased = erase_hidden_slides(records, positions_by_id(stream, current_user))
    fonts = symbol_fonts(next((body for kind, body in records.values() if kind == DOCUMENT), b""))
    bodies = {}
    for start, (kind, stored) in records.items():
        body = rewrite_texts(erased.get(start, stored), fonts)
        body = arrange_tables(body, marks_cells=kind == SLIDE)
        if body != stored:
            bodies[start] = body
    return replace_bodies(stream, current_user, bodies) if bodies else (stream, current_user)


def _check_objects(document: bytes, storages: list[bytes]) -> None:
    programs = _PROGRAM.findall(document)
    for program in programs:
        note_object(program.decode("utf-16-le"))
    if not programs and _OBJECT_HEADER in document:  # LibreOffice names the program only within the object
        for storage in storages:
            with suppress(zlib.error):
                note_binary_object(zlib.decompressobj().decompress(storage[4:], _MAX_OBJECT_BYTES))
