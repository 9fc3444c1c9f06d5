"""Prepares a DOC, PPT or XLS file for anydoc, and notes what its result will lack."""

from __future__ import annotations

import io
import struct
from contextlib import suppress
from typing import Final

import olefile

from parsegate_local.office.binary_dates import repair_xls_dates
from parsegate_local.office.old_slides import check_old_slides
from parsegate_local.office.old_word import check_old_word
from parsegate_local.office.old_workbook import check_xls
from parsegate_local.office.unread import note_stored_objects
from parsegate_local.office.word_ruby import restore_doc_ruby

_DAMAGE: Final = (OSError, ValueError, LookupError, struct.error)


def prepare_old_format(data: bytes, format_name: str) -> bytes:
    """Return the file with its repairs. Damage and encryption are left to anydoc, which reports or tolerates them."""
    content = io.BytesIO(data)
    with suppress(*_DAMAGE), olefile.OleFileIO(content) as ole:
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
    with suppress(*_DAMAGE):
        check_old_word(ole, stream)
    repaired = restore_doc_ruby(stream)
    if repaired != stream:
        ole.write_stream("WordDocument", repaired)


def _prepare_xls(ole: olefile.OleFileIO) -> None:
    name = "Workbook" if ole.exists("Workbook") else "Book"
    stream = ole.openstream(name).read()
    with suppress(*_DAMAGE):
        note_stored_objects(ole, "MBD")
        check_xls(stream)
    repaired = bytearray(stream)
    if repair_xls_dates(repaired):
        ole.write_stream(name, bytes(repaired))
