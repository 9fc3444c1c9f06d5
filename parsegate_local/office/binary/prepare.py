"""Prepares a DOC, PPT or XLS file for anydoc, and notes what its result will lack."""

from __future__ import annotations

import io
from contextlib import suppress

import olefile

from parsegate_local.office.binary.formats import repair_xls_formats
from parsegate_local.office.binary.slides import check_old_slides
from parsegate_local.office.binary.word import check_old_word
from parsegate_local.office.binary.workbook import check_xls
from parsegate_local.office.unread import note_stored_objects
from parsegate_local.office.word.ruby import restore_doc_ruby


def prepare_old_format(data: bytes, format_name: str) -> bytes:
    """Return the file with its repairs.

    No error here fails the file. Damage raises errors of many kinds in olefile and xlrd, and anydoc may tolerate it.
    """
    content = io.BytesIO(data)
    with suppress(Exception), olefile.OleFileIO(content) as ole:
        if format_name == "doc":
            _prepare_doc(ole)
        elif format_name == "ppt":
            check_old_slides(ole.openstream("PowerPoint Document").read())
        elif format_name == "xlsx":
            _prepare_xls(ole)
        return content.getvalue()
    return data


def _prepare_doc(ole: olefile.OleFileIO) -> None:
    stream = ole.openstream("WordDocument").read()
    with suppress(Exception):
        check_old_word(ole, stream)
    repaired = restore_doc_ruby(stream)
    if repaired != stream:
        ole.write_stream("WordDocument", repaired)


def _prepare_xls(ole: olefile.OleFileIO) -> None:
    name = "Workbook" if ole.exists("Workbook") else "Book"
    stream = ole.openstream(name).read()
    with suppress(Exception):
        note_stored_objects(ole, "MBD")
    with suppress(Exception):
        check_xls(stream)
    repaired = bytearray(stream)
    if repair_xls_formats(repaired):
        ole.write_stream(name, bytes(repaired))
