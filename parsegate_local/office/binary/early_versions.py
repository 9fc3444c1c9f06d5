"""Recognizes the files of Word and PowerPoint before 97 and of Excel before 5, which anydoc cannot read."""

import io
import re
from contextlib import suppress
from typing import Final

import olefile

from domain.errors import DocumentRefused

SIGNATURE_BYTES: Final = 8

_WORD_6_OR_95: Final = re.compile(rb"(?:\xdc\xa5|[\x97-\x99]\xa6)[\x65-\x69]\0")
"""The start of the stream ``WordDocument``: its identifier, which differs in some editions, and its version."""
_EARLIER_WORD: Final = re.compile(rb"[\x9b\xdb]\xa5[\x21-\x2f]\0|\x31\xbe\0\0\0\xab|\xfe[\x32\x34\x37]\0[\0\x1c\x23]")
"""The start of a file of Word 1 or 2 for Windows, of Word for DOS, or of Word 1 to 5 for the Macintosh.

The first is in the list of Apache Tika, and the others are in that of file(1).
"""
_EARLY_EXCEL: Final = re.compile(rb"\x09[\0\x02\x04][\x04\x06]\0..(?:[\x10\x20\x40]\0|\0\x01)", re.S)
"""The first record of Excel 2, 3 or 4, which begins a sheet, a chart, a macro sheet or a workbook."""
_POWERPOINT_95: Final = b"\x03\0\0\0"
"""The start of the stream ``PowerPoint Document``. In later versions, the last two bytes are a record's type."""


def reject_early_file(head: bytes) -> None:
    """Raise `DocumentRefused` if a file begins as Word's and Excel's did before they became compound files."""
    if _EARLIER_WORD.match(head):
        raise _too_old_error("a version of Word before 6", "DOCX")
    if _EARLY_EXCEL.match(head):
        raise _too_old_error("Excel 2, 3 or 4", "XLSX")


def reject_early_word(data: bytes) -> None:
    """Raise `DocumentRefused` if a compound file is a document of Word 6 or 95."""
    if _WORD_6_OR_95.match(_stream_head(data, "WordDocument")):
        raise _too_old_error("Word 6 or 95", "DOCX")


def reject_early_slides(data: bytes) -> None:
    """Raise `DocumentRefused` if a compound file is a presentation of PowerPoint 4 or 95."""
    slides = _stream_head(data, "PowerPoint Document")
    if slides.startswith(_POWERPOINT_95):
        raise _too_old_error("PowerPoint 95", "PPTX")
    if not slides and _stream_head(data, "PP40"):
        raise _too_old_error("PowerPoint 4", "PPTX")


def _stream_head(data: bytes, name: str) -> bytes:
    """Return the start of a compound file's stream, or no bytes if it cannot be read."""
    with suppress(Exception), olefile.OleFileIO(io.BytesIO(data)) as ole:  # anydoc reports any damage
        return bytes(ole.openstream(name).read(SIGNATURE_BYTES))
    return b""


def _too_old_error(program: str, new_format: str) -> DocumentRefused:
    return DocumentRefused(
        f"The file has the format of {program}, which is too old for the local parser. "
        f"Save it as {new_format}, for example with LibreOffice.",
        reason="UNSUPPORTED_FILE_TYPE",
    )
