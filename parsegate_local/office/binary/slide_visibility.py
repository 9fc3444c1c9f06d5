"""Erases the hidden slides of a PPT file, with their notes. The layout follows Microsoft's [MS-PPT].

A slide's text is in two places: its own record has the text boxes, and the document's list has the placeholders.
"""

import struct
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from parsegate_local.office.binary.slide_records import (
    DOCUMENT,
    NOTES,
    SLIDE,
    Record,
    find_record,
    join_records,
    records_in,
)

_NOTES_ATOM: Final = 0x03F1
"""It begins with the id of the notes' slide."""
_LIST: Final = 0x0FF0
"""``SlideListWithTextContainer``, of slides, of notes or of masters."""
_LIST_ENTRY: Final = 0x03F3
"""``SlidePersistAtom``, which the texts of that slide's placeholders follow."""
_ENTRY_IDS: Final = struct.Struct("<I8xI")
"""The id of a slide's record, and that of the slide."""
_SHOW_SETTINGS: Final = 0x03F9
_SHOW_FLAGS: Final = slice(10, 12)
_HIDDEN: Final = 0x4


def is_hidden_slide(slide: bytes) -> bool:
    """Whether a slide show skips the slide with this body."""
    flags = find_record(slide, _SHOW_SETTINGS).body[_SHOW_FLAGS]
    return bool(int.from_bytes(flags, "little") & _HIDDEN)


def erase_hidden_slides(records: Mapping[int, tuple[int, bytes]], positions: Mapping[int, int]) -> dict[int, bytes]:
    """Return new bodies for the records that have text of a hidden slide.

    Args:
        records: the type and the body of the document, its slides and its notes, by their positions.
        positions: the position of each record, by its id.
    """
    hidden = {start for start, (kind, body) in records.items() if kind == SLIDE and is_hidden_slide(body)}
    if not hidden:
        return {}
    documents = {start: body for start, (kind, body) in records.items() if kind == DOCUMENT}
    entries = (ids for document in documents.values() for ids in _listed_ids(document))
    slide_ids = {slide_id for record_id, slide_id in entries if positions.get(record_id) in hidden}
    hidden |= {start for start, (kind, body) in records.items() if kind == NOTES and _slide_id_of(body) in slide_ids}

    record_ids = {record_id for record_id, start in positions.items() if start in hidden}
    bodies = dict.fromkeys(hidden, b"")
    for start, document in documents.items():
        bodies[start] = join_records(_without_entries(record, record_ids) for record in records_in(document))
    return bodies


def _listed_ids(document: bytes) -> Iterator[tuple[int, int]]:
    lists = (record.body for record in records_in(document) if record.kind == _LIST)
    for listed in lists:
        yield from (_ENTRY_IDS.unpack_from(entry.body) for entry in records_in(listed) if entry.kind == _LIST_ENTRY)


def _slide_id_of(notes: bytes) -> int:
    return int.from_bytes(find_record(notes, _NOTES_ATOM).body[:4], "little")


def _without_entries(record: Record, record_ids: Collection[int]) -> Record:
    """Return a list without these slides or notes and their texts. Any other record stays as it is."""
    if record.kind != _LIST:
        return record
    kept = []
    is_hidden = False
    for entry in records_in(record.body):
        if entry.kind == _LIST_ENTRY:
            record_id, _ = _ENTRY_IDS.unpack_from(entry.body)
            is_hidden = record_id in record_ids
        if not is_hidden:
            kept.append(entry)
    return record._replace(body=join_records(kept))
