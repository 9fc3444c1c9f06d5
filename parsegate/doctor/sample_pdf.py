"""Generate a minimal PDF with a given number of pages."""

import ctypes
import io
from collections.abc import Sequence
from typing import Final

import pypdfium2
from pypdfium2 import raw

ROW_HEIGHT_PT: Final = 20
COLUMN_WIDTH_PT: Final = 120


def build_pdf(pages: Sequence[str]) -> bytes:
    """Build a PDF with a text on each page. Line breaks and tabs make a table of it."""
    buffer = io.BytesIO()
    with pypdfium2.PdfDocument.new() as document:
        for text in pages:
            page = document.new_page(612, 792)
            for row, line in enumerate(text.split("\n")):
                for column, cell in enumerate(line.split("\t")):
                    _write(document, page, cell, 72 + column * COLUMN_WIDTH_PT, 720 - row * ROW_HEIGHT_PT)
            page.gen_content()
        document.save(buffer)
    return buffer.getvalue()


def _write(document: pypdfium2.PdfDocument, page: pypdfium2.PdfPage, text: str, x_pt: int, y_pt: int) -> None:
    line = raw.FPDFPageObj_NewTextObj(document, b"Helvetica", 12)
    encoded = ctypes.create_string_buffer(f"{text}\0".encode("utf-16-le"))
    raw.FPDFText_SetText(line, ctypes.cast(encoded, raw.FPDF_WIDESTRING))
    raw.FPDFPageObj_Transform(line, 1, 0, 0, 1, x_pt, y_pt)
    raw.FPDFPage_InsertObject(page, line)
