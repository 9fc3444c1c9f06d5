"""Decide whether a PDF is damaged. A false alarm makes a whole file paid, so PDFium confirms a suspicion if it can."""

from __future__ import annotations

import io
from collections.abc import Iterator
from contextlib import closing
from itertools import chain
from typing import BinaryIO, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from domain.result.damage_warnings import DAMAGED_WARNING, SIGNED_WARNING
from parsegate_local.file_types.file_kind import file_size
from parsegate_local.pdf.damage.comparison import have_same_pages
from parsegate_local.pdf.damage.envelope import is_in_pieces, join_pieces
from parsegate_local.pdf.damage.streams import MAX_INFLATED_BYTES, Stream, broken_streams
from parsegate_local.pdf.document import open_pdf
from parsegate_local.pdfium import PDFIUM_LOCK
from parsegate_local.process.steps import Steps

MAX_COPIED_BYTES: Final = 32 * 1024 * 1024
"""A suspicion is confirmed on a copy, which takes several times the file's size in memory."""
_GLANCE_BYTES: Final = 64 * 1024
"""Inflating this much takes about a hundredth of the time of classifying two pages."""


def find_damage(content: BinaryIO, steps: Steps, *, at_a_glance: bool = False) -> str | None:
    """Return the warning for a PDF whose pages may lack text, or None. Raises the same errors as `open_pdf`.

    Args:
        at_a_glance: check only the first streams, and confirm nothing. That is enough for an estimate.
    """
    may_copy = not at_a_glance and file_size(content) <= MAX_COPIED_BYTES
    if is_in_pieces(content):
        if not may_copy:
            return SIGNED_WARNING
        extracted = io.BytesIO(join_pieces(content))
        if not have_same_pages(content, extracted, steps):
            return SIGNED_WARNING
        content = extracted
    steps.begin(())
    suspects = broken_streams(content, _GLANCE_BYTES if at_a_glance else MAX_INFLATED_BYTES)
    return DAMAGED_WARNING if _is_any_damage(content, suspects, may_copy=may_copy) else None


def _is_any_damage(content: BinaryIO, suspects: Iterator[Stream], *, may_copy: bool) -> bool:
    """Whether a stream that looks broken is neither just encrypted, nor left over from an earlier revision."""
    first = next(suspects, None)
    if first is None:
        return False
    with PDFIUM_LOCK, open_pdf(content) as document:
        is_encrypted = pdfium_c.FPDF_GetSecurityHandlerRevision(document) >= 0
        has_valid_index = pdfium_c.FPDF_DocumentHasValidCrossReferenceTable(document)
        if is_encrypted:
            if has_valid_index:
                return False  # Decrypting every such file would make routing a scan take half as long again.
        elif not has_valid_index or any(stream.may_lose_objects for stream in chain([first], suspects)):
            return True  # PDFium may have dropped what is broken, so that its copy would look intact.
        copy = _copy_pages(document) if may_copy else None
    if copy is None:
        return not is_encrypted
    return any(broken_streams(copy))


def _copy_pages(document: pdfium.PdfDocument) -> BinaryIO | None:
    """Return a PDF with only the streams that the pages use, decrypted but still compressed. None if PDFium fails."""
    copy = io.BytesIO()
    with closing(pdfium.PdfDocument.new()) as pages:
        try:
            pages.import_pages(document)
            pages.save(copy)
        except pdfium.PdfiumError:
            return None
    return copy
