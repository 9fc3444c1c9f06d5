"""Decide whether a PDF is damaged. A false alarm makes a whole file paid, so PDFium confirms a suspicion if it can."""

import io
import re
from collections.abc import Iterator
from contextlib import closing
from itertools import chain
from typing import BinaryIO, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from domain.errors import DocumentRefused
from domain.result.damage_warnings import DAMAGED_WARNING, SIGNED_WARNING
from parsegate_local.file_types.file_kind import file_size
from parsegate_local.pdf.damage.comparison import have_same_pages
from parsegate_local.pdf.damage.envelope import is_in_pieces, join_pieces
from parsegate_local.pdf.damage.streams import Stream, broken_streams
from parsegate_local.pdf.damage.zeros import has_wiped_objects
from parsegate_local.pdf.document import open_pdf
from parsegate_local.pdfium import PDFIUM_LOCK
from parsegate_local.process.steps import Steps

MAX_COPIED_BYTES: Final = 32 * 1024 * 1024
"""A suspicion is confirmed on a copy, which takes several times the file's size in memory."""
_MIN_TEXT_SHARE: Final = 0.1
"""Of an encrypted file's bytes. With less it is mostly images, and decrypting it would slow routing down by half."""
_SMALL_FILE_BYTES: Final = 128 * 1024
"""Decrypting this much takes a few milliseconds."""
# For example "/Thumb 12 0 R", as PDFium writes it.
_THUMBNAIL: Final = re.compile(rb"/Thumb \d+ 0 R")


def find_damage(content: BinaryIO, steps: Steps) -> str | None:
    """Return the warning for a PDF whose pages may lack text, or None. Raises the same errors as `open_pdf`."""
    may_copy = file_size(content) <= MAX_COPIED_BYTES
    if is_in_pieces(content):
        if not may_copy:
            return SIGNED_WARNING
        extracted = io.BytesIO(join_pieces(content))
        if not have_same_pages(content, extracted, steps):
            return SIGNED_WARNING
        content = extracted
    steps.begin(())
    is_damaged = has_wiped_objects(content) or _has_damaged_stream(content, may_copy=may_copy)
    return DAMAGED_WARNING if is_damaged else None


def _has_damaged_stream(content: BinaryIO, *, may_copy: bool) -> bool:
    """Whether a stream that looks broken is not just encrypted, part of a thumbnail, or left over from a revision."""
    broken = broken_streams(content)
    first = next(broken, None)
    if first is None:
        return False
    suspects = chain([first], broken)
    with PDFIUM_LOCK, open_pdf(content) as document:
        is_encrypted = pdfium_c.FPDF_GetSecurityHandlerRevision(document) >= 0
        has_valid_index = pdfium_c.FPDF_DocumentHasValidCrossReferenceTable(document)
        if is_encrypted:
            if has_valid_index and not _is_worth_decrypting(content, suspects):
                return False
        elif not has_valid_index or any(stream.may_lose_objects for stream in suspects):
            return True  # PDFium may have dropped what is broken, so that its copy would look intact.
        copy = _copy_pages(document) if may_copy else None
    if copy is None:
        return not is_encrypted
    return any(broken_streams(copy)) and any(broken_streams(_without_thumbnails(copy)))


def _is_worth_decrypting(content: BinaryIO, text_streams: Iterator[Stream]) -> bool:
    size = file_size(content)
    if size <= _SMALL_FILE_BYTES:
        return True
    text_bytes = sum(stream.end - stream.start for stream in text_streams)
    return text_bytes >= _MIN_TEXT_SHARE * size


def _copy_pages(document: pdfium.PdfDocument) -> io.BytesIO | None:
    """Return a PDF with only the streams that the pages use, decrypted but still compressed. None if PDFium fails."""
    copy = io.BytesIO()
    with closing(pdfium.PdfDocument.new()) as pages:
        try:
            pages.import_pages(document)
            pages.save(copy)
        except pdfium.PdfiumError:
            return None
    return copy


def _without_thumbnails(copy: io.BytesIO) -> io.BytesIO:
    """Return a copy without the streams that only its thumbnails use. Their palettes look like any other stream.

    PDFium cannot remove a thumbnail, so each reference is overwritten with spaces, which keeps the index valid.
    """
    unlinked, count = _THUMBNAIL.subn(lambda reference: b" " * len(reference[0]), copy.getvalue())
    if not count:
        return copy
    try:
        with PDFIUM_LOCK, open_pdf(io.BytesIO(unlinked)) as document:
            return _copy_pages(document) or copy
    except DocumentRefused:
        return copy
