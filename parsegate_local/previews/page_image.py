"""Draws one page of a PDF or an image file as a JPEG. Run it only in the sandboxed child."""

import io
import re
from contextlib import closing
from typing import BinaryIO, Final

import pypdfium2
from PIL import Image, ImageOps, JpegImagePlugin
lazy from pillow_heif import register_heif_opener  # Those who cannot distribute its GPL encoder remove the package.

from domain.errors import DocumentRefused
from parsegate_local.file_types.file_kind import HEAD_BYTES, JPEG_MAGIC, preview_kind
from parsegate_local.pdfium import PDFIUM_LOCK

MAX_WIDTH_PX: Final = 1200
MAX_HEIGHT_PX: Final = 2400
_IMAGE_FORMATS: Final = ("PNG", "GIF", "WEBP", "BMP", "TIFF")
"""Besides JPEG and HEIC. Listed because some of Pillow's other readers start programs, such as Ghostscript."""
IMAGE_NAMES: Final = "PNG, JPEG, HEIC, GIF, WebP, BMP and TIFF"
IMAGE_ERRORS: Final = (
    Image.DecompressionBombError,
    OSError,
    EOFError,
    ValueError,
    SyntaxError,
    TypeError,
    RuntimeError,
)
_MAX_JPEG_PIXELS: Final = 250_000_000
"""Phones have sensors of up to 200 megapixels. Pillow's own limit is lower, but a JPEG is decoded at a fraction."""
_HEIC_MAGIC: Final = re.compile(rb"....ftyp(?:he[iv][cmsx]|m[is]f1)", re.DOTALL)


def draw_page(content: BinaryIO, page_number: int) -> bytes:
    """Draw a page, counted from 1, on white and within the size limits.

    Raises:
        DocumentRefused: the file is damaged, locked or of another type, or has no such page.
    """
    is_pdf, index = preview_kind(content.read(HEAD_BYTES)) == "pdf", page_number - 1
    content.seek(0)
    try:
        picture = _pdf_page(content, index) if is_pdf else _image_frame(content, index, (MAX_WIDTH_PX, MAX_HEIGHT_PX))
        paper, encoded = on_white(picture), io.BytesIO()
    except (pypdfium2.PdfiumError, DocumentRefused, *IMAGE_ERRORS):
        raise DocumentRefused(f"Page {page_number} of this file cannot be previewed.", reason="no_preview") from None
    paper.save(encoded, "JPEG", quality=85)
    return encoded.getvalue()


def on_white(picture: Image.Image, mode: str = "RGB") -> Image.Image:
    """Replace transparency with white paper. `mode` is "RGB" or "L"."""
    paper = Image.new(mode, picture.size, "white")
    picture = picture.convert(f"{mode}A")
    paper.paste(picture, mask=picture)
    return paper


def _pdf_page(content: BinaryIO, index: int) -> Image.Image:
    with PDFIUM_LOCK, closing(pypdfium2.PdfDocument(content)) as document:
        document.init_forms()  # without it, filled-in fields are blank
        page = document[index]
        width, height = page.get_size()
        picture: Image.Image = page.render(scale=min(MAX_WIDTH_PX / width, MAX_HEIGHT_PX / height)).to_pil()
        return picture.copy()


def _image_frame(content: BinaryIO, index: int, max_size: tuple[int, int]) -> Image.Image:
    with open_image(content) as file:
        if index:
            file.seek(index)
        file.draft(None, (min(max_size), min(max_size)))  # decodes a large JPEG at a fraction of its size
        picture = in_8_bits(upright(file)).copy()
    if picture.mode in ("1", "P"):  # Pillow shrinks these modes by dropping pixels, which breaks up text
        picture = picture.convert("L" if picture.mode == "1" else "RGBA")
    picture.thumbnail(max_size)
    return picture


def open_image(content: BinaryIO) -> Image.Image:
    """Open an image file at its main frame, without decoding it. A damaged file raises one of `IMAGE_ERRORS`.

    Raises:
        DocumentRefused: DOCUMENT_TOO_LARGE, or UNSUPPORTED_FILE_TYPE for HEIC if its decoder has been removed.
    """
    content.seek(0)
    head = content.read(HEAD_BYTES)
    content.seek(0)
    try:
        if head.startswith(JPEG_MAGIC):
            return _open_jpeg(content)
        if _HEIC_MAGIC.match(head):
            return _open_heic(content)
        return Image.open(content, formats=_IMAGE_FORMATS)
    except Image.DecompressionBombError:
        raise DocumentRefused(
            "The image has too many pixels for the local parser. Scale it down, or split it into smaller images.",
            reason="DOCUMENT_TOO_LARGE",
        ) from None


def _open_jpeg(content: BinaryIO) -> Image.Image:
    # Since 13.1, Pillow applies its own limit to a JPEG's header too, and has no other way to lift it.
    # The limit is global, which is safe because the child opens one picture at a time.
    pillow_limit = Image.MAX_IMAGE_PIXELS
    Image.MAX_IMAGE_PIXELS = None
    try:
        file = JpegImagePlugin.JpegImageFile(content)
    finally:
        Image.MAX_IMAGE_PIXELS = pillow_limit
    if file.width * file.height > _MAX_JPEG_PIXELS:
        raise Image.DecompressionBombError
    return file


def _open_heic(content: BinaryIO) -> Image.Image:
    try:
        # A thread for each tile would exhaust the sandbox's address space.
        register_heif_opener(decode_threads=1, thumbnails=False, depth_images=False, aux_images=False)
    except ImportError:
        raise DocumentRefused(
            "The local parser cannot read HEIC, because the package pillow-heif is missing or cannot be loaded. "
            "Install it, or convert the image to JPEG or PNG.",
            reason="UNSUPPORTED_FILE_TYPE",
        ) from None
    return Image.open(content, formats=["HEIF"])


def upright(file: Image.Image) -> Image.Image:
    """Decode an open image, and turn it in place as its EXIF tag says."""
    ImageOps.exif_transpose(file, in_place=True)
    return file


def in_8_bits(picture: Image.Image) -> Image.Image:
    """Scale the levels of a 16-bit scan, which a plain conversion would clip to white."""
    if picture.mode.startswith("I;16"):
        return picture.convert("I").point(lambda value: value / 256).convert("L")
    return picture
