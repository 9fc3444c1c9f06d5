"""Generate a minimal PDF with a given number of pages."""

from __future__ import annotations

import ctypes
import io
from collections.abc import Sequence

import pypdfium2
from pypdfium2 import raw


def build_pdf(pages: Sequence[str]) -> bytes:
    """Build a PDF with one line of text on each page."""
    buffer = io.BytesIO()
    with pypdfium2.PdfDocument.new() as document:
        for text in pages:
            page = document.new_page(612, 792)
            line = raw.FPDFPageObj_NewTextObj(document, b"Helvetica", 12)
            encoded = ctypes.create_string_buffer(f"{text}\0".encode("utf-16-le"))
            raw.FPDFText_SetText(line, ctypes.cast(encoded, raw.FPDF_WIDESTRING))
            raw.FPDFPageObj_Transform(line, 1, 0, 0, 1, 72, 720)
            raw.FPDFPage_InsertObject(page, line)
            page.gen_content()
        document.save(buffer)
    return buffer.getvalue()
