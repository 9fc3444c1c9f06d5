"""Draws one page of a PDF or an image file as a JPEG. Run it only in the sandboxed child."""

from __future__ import annotations

import io
from contextlib import closing
from typing import BinaryIO, Final

import pypdfium2
from PIL import Image, ImageOps

from domain.errors import DocumentRefused
from parsegate_local.file_kind import HEAD_BYTES, preview_kind
from parsegate_local.pdfium import PDFIUM_LOCK

MAX_WIDTH_PX: Final = 1200
MAX_HEIGHT_PX: Final = 2400
IMAGE_FORMATS: Final = ("PNG", "JPEG", "GIF", "WEBP", "BMP", "TIFF")
"""Listed because some of Pillow's other readers start programs, such as Ghostscript."""
IMAGE_ERRORS: Final = (Image.DecompressionBombError, OSError, EOFError, ValueError, SyntaxError, TypeError)


def draw_page(content: BinaryIO, page_number: int) -> bytes:
    """Draw a page, counted from 1, on white and within the size limits.

    Raises:
        DocumentRefused: the file is damaged, locked or of another type, or has no such page.
    """
    is_pdf, index = preview_kind(content.read(HEAD_BYTES)) == "pdf", page_number - 1
    content.seek(0)
    try:
        picture = _pdf_page(content, index) if is_pdf else image_frame(content, index, (MAX_WIDTH_PX, MAX_HEIGHT_PX))
        paper, encoded = on_white(picture), io.BytesIO()
    except (pypdfium2.PdfiumError, *IMAGE_ERRORS):
        raise DocumentRefused(f"Page {page_number} of this file cannot be previewed.", reason="no_preview") from None
    paper.save(encoded, "JPEG", quality=85)
    return encoded.getvalue()


def on_white(picture: Image.Image) -> Image.Image:
    """Replace transparency with white paper."""
    paper, picture = Image.new("RGB", picture.size, "white"), picture.convert("RGBA")
    paper.paste(picture, mask=picture)
    return paper


def _pdf_page(content: BinaryIO, index: int) -> Image.Image:
    with PDFIUM_LOCK, closing(pypdfium2.PdfDocument(content)) as document:
        document.init_forms()  # without it, filled-in fields are blank
        page = document[index]
        width, height = page.get_size()
        picture: Image.Image = page.render(scale=min(MAX_WIDTH_PX / width, MAX_HEIGHT_PX / height)).to_pil()
        return picture.copy()


def image_frame(content: BinaryIO, index: int, max_size: tuple[int, int]) -> Image.Image:
    """Decode a frame, upright and no larger than `max_size`. Raises one of `IMAGE_ERRORS`."""
    with Image.open(content, formats=IMAGE_FORMATS) as file:
        file.seek(index)
        file.draft(None, (min(max_size), min(max_size)))  # decodes a large JPEG at a fraction of its size
        picture = ImageOps.exif_transpose(file)
    if picture.mode.startswith("I;16"):  # a plain conversion would clip a 16-bit scan to white
        picture = picture.convert("I").point(lambda value: value / 256).convert("L")
    elif picture.mode in ("1", "P"):  # Pillow shrinks these modes by dropping pixels, which breaks up text
        picture = picture.convert("L" if picture.mode == "1" else "RGBA")
    picture.thumbnail(max_size)
    return picture
