"""Prepares a DOC, PPT or XLS file for anydoc, and notes what its result will lack."""

import io
import struct
from contextlib import suppress
from typing import Final

import olefile

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.binary.compound_file import compound_file
from parsegate_local.office.binary.formats import repair_xls_formats
from parsegate_local.office.binary.slides import check_old_slides, rewrite_slides
from parsegate_local.office.binary.word import check_old_word
from parsegate_local.office.binary.word_forms import fill_doc_forms
from parsegate_local.office.binary.word_symbols import decode_doc_symbols
from parsegate_local.office.binary.word_text import has_piece_table, table_name
from parsegate_local.office.binary.word_unseen import erase_unseen_text
from parsegate_local.office.binary.workbook import check_xls
from parsegate_local.office.binary.workbook_symbols import decode_xls_symbols
from parsegate_local.office.unread import note_stored_objects
from parsegate_local.office.word.ruby import restore_doc_ruby

_DOCUMENT: Final = "WordDocument"
_SLIDES: Final = "PowerPoint Document"
_LAST_EDIT: Final = "Current User"
_READ_STREAMS: Final = (_DOCUMENT, "0Table", "1Table", "Data", _SLIDES, _LAST_EDIT, "Workbook", "Book")
"""anydoc takes its text from these."""
_UNREAD_FORMATTING_WARNING: Final = (
    "The document's formatting could not be read, so the result may have deleted or hidden text. Save it as DOCX."
)
_UNREAD_SLIDES_WARNING: Final = (
    "The presentation's formatting could not be read, so the result may have hidden slides, wrong signs, "
    "or a table's cells in another order. Save it as PPTX."
)

_Streams = dict[str, bytes]


def prepare_old_format(data: bytes, format_name: str) -> bytes:
    """Return the file with its repairs.

    No error here fails the file. Damage raises errors of many kinds in olefile and xlrd, and anydoc may tolerate it.
    """
    with suppress(Exception), olefile.OleFileIO(io.BytesIO(data)) as ole:
        stored = {name: ole.openstream(name).read() for name in _READ_STREAMS if ole.exists(name)}
        streams = dict(stored)
        if format_name == "doc":
            _prepare_doc(ole, streams)
        elif format_name == "ppt":
            _prepare_ppt(streams)
        elif format_name == "xlsx":
            _prepare_xls(ole, streams)
        # In a new file, anydoc would not notice that a stream was cut short.
        is_whole = all(len(stream) == ole.get_size(name) for name, stream in stored.items())
        if is_whole and streams != stored:
            return compound_file(streams)
    return data


def _prepare_doc(ole: olefile.OleFileIO, streams: _Streams) -> None:
    table = table_name(streams[_DOCUMENT])
    try:
        if has_piece_table(streams[_DOCUMENT]):
            streams[_DOCUMENT], streams[table] = erase_unseen_text(streams[_DOCUMENT], streams[table])
    except LookupError, ValueError, RecursionError, struct.error:
        note_caveat(Caveat.HIDDEN_TEXT, _UNREAD_FORMATTING_WARNING)
    with suppress(Exception):
        check_old_word(ole, streams[_DOCUMENT], streams[table])
    streams[_DOCUMENT] = restore_doc_ruby(streams[_DOCUMENT])
    with suppress(Exception):
        streams[_DOCUMENT], streams[table] = decode_doc_symbols(streams[_DOCUMENT], streams[table])
    with suppress(Exception):
        data = streams.get("Data", b"")
        streams[_DOCUMENT], streams[table] = fill_doc_forms(streams[_DOCUMENT], streams[table], data)


def _prepare_ppt(streams: _Streams) -> None:
    last_edit = streams.get(_LAST_EDIT, b"")
    with suppress(Exception):
        check_old_slides(streams[_SLIDES], last_edit)
    try:
        streams[_SLIDES], last_edit = rewrite_slides(streams[_SLIDES], last_edit)
    except ValueError, RecursionError, struct.error:
        note_caveat(Caveat.UNCERTAIN_ORDER, _UNREAD_SLIDES_WARNING)
        return
    if last_edit:
        streams[_LAST_EDIT] = last_edit


def _prepare_xls(ole: olefile.OleFileIO, streams: _Streams) -> None:
    name = "Workbook" if "Workbook" in streams else "Book"
    with suppress(Exception):
        note_stored_objects(ole, "MBD")
    with suppress(Exception):
        check_xls(streams[name])
    with suppress(Exception):
        streams[name] = decode_xls_symbols(streams[name])
    with suppress(Exception):
        streams[name] = repair_xls_formats(streams[name])
