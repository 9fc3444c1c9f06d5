"""Draws one page of a PDF or an image file as a JPEG. Run it only in the sandboxed child."""

from __future__ import annotations

import io
from contextlib import closing
from typing import BinaryIO, Final

import pypdfium2
from PIL import Image, ImageOps

from domain.errors import DocumentRefused
from llamaparse.local.file_kind import HEAD_BYTES, preview_kind
from llamaparse.local.pdfium import PDFIUM_LOCK

MAX_WIDTH_PX: Final = 1200
MAX_HEIGHT_PX: Final = 2400
IMAGE_FORMATS: Final = ("PNG", "JPEG", "GIF", "WEBP", "BMP", "TIFF")
"""Listed because some of Pillow's other readers start programs, such as Ghostscript."""


def draw_page(content: BinaryIO, page_number: int) -> bytes:
    """Draw a page, counted from 1, on white and within the size limits.

    Raises:
        DocumentRefused: the file is damaged, locked or of another type, or has no such page.
    """
    draw = _pdf_page if preview_kind(content.read(HEAD_BYTES)) == "pdf" else _image_frame
    content.seek(0)
    try:
        picture = draw(content, page_number - 1).convert("RGBA")
    except (pypdfium2.PdfiumError, Image.DecompressionBombError, OSError, EOFError, ValueError, SyntaxError):
        raise DocumentRefused(f"Page {page_number} of this file cannot be previewed.", reason="no_preview") from None
    paper, encoded = Image.new("RGB", picture.size, "white"), io.BytesIO()
    paper.paste(picture, mask=picture)
    paper.save(encoded, "JPEG", quality=85)
    return encoded.getvalue()


def _pdf_page(content: BinaryIO, index: int) -> Image.Image:
    with PDFIUM_LOCK, closing(pypdfium2.PdfDocument(content)) as document:
        document.init_forms()  # without it, filled-in fields are blank
        page = document[index]
        width, height = page.get_size()
        picture: Image.Image = page.render(scale=min(MAX_WIDTH_PX / width, MAX_HEIGHT_PX / height)).to_pil()
        return picture.copy()


def _image_frame(content: BinaryIO, index: int) -> Image.Image:
    with Image.open(content, formats=IMAGE_FORMATS) as file:
        file.seek(index)
        file.draft(None, (MAX_WIDTH_PX, MAX_WIDTH_PX))  # decodes a large JPEG at a fraction of its size
        picture = ImageOps.exif_transpose(file)
    if picture.mode.startswith("I;16"):  # a plain conversion would clip a 16-bit scan to white
        picture = picture.convert("I").point(lambda value: value / 256).convert("L")
    elif picture.mode in ("1", "P"):  # Pillow shrinks these modes by dropping pixels, which breaks up text
        picture = picture.convert("L" if picture.mode == "1" else "RGBA")
    picture.thumbnail((MAX_WIDTH_PX, MAX_HEIGHT_PX))
    return picture
