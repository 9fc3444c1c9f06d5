"""Read an image file with OCR. Each frame of a TIFF is a page."""

from __future__ import annotations

import io
from collections.abc import Callable, Sequence
from typing import BinaryIO, Final

from PIL import Image

from domain.errors import DocumentRefused
from domain.job.documents import ParsedDocument, ParsedPage
from parsegate_local.page_image import IMAGE_ERRORS, IMAGE_FORMATS, image_frame, on_white
from parsegate_local.pdf.document import check_page_count
from parsegate_local.pdf.engine import OCR_DPI
from parsegate_local.pdf.reader import PageReader, damaged_page
from parsegate_local.steps import Steps

_MAX_EDGE_PX: Final = 4096
"""liteparse renders no larger."""


def read_image(
    content: BinaryIO, select_pages: Callable[[int], list[int]], languages: Sequence[str], steps: Steps
) -> ParsedDocument:
    """Read the selected frames. The arguments are those of `read_pdf`.

    Raises:
        DocumentRefused: the image is damaged or of an unsupported type, or has too many frames.
    """
    numbers = select_pages(check_page_count(_count_frames(content)))
    reader, pages = PageReader(languages, steps), {page.page_number: page for page in steps.skipped_pages()}
    for number in numbers:
        if number not in pages:
            steps.begin([number])
            pages[number] = _read_frame(content, number, reader)
    return ParsedDocument(tuple(pages[number] for number in numbers), warnings=reader.warnings())


def _count_frames(content: BinaryIO) -> int:
    content.seek(0)
    try:
        file = Image.open(content, formats=IMAGE_FORMATS)
    except IMAGE_ERRORS:
        raise DocumentRefused(
            "The image is damaged, too large, or of a type that the local parser cannot read. "
            f"It reads {', '.join(IMAGE_FORMATS)}.",
            reason="NO_DATA_FOUND_IN_FILE",
        ) from None
    with file:
        count = 1
        try:
            while file.format == "TIFF":
                file.seek(count)
                count = check_page_count(count + 1)
        except EOFError:
            pass
        except IMAGE_ERRORS:
            count += 1  # reported as a damaged page
        return count


def _read_frame(content: BinaryIO, number: int, reader: PageReader) -> ParsedPage:
    content.seek(0)
    try:
        picture = on_white(image_frame(content, number - 1, (_MAX_EDGE_PX, _MAX_EDGE_PX))).convert("L")
    except IMAGE_ERRORS:
        return damaged_page(number)
    # A small image is enlarged, because Tesseract misreads letters that are only ten pixels high.
    zoom = 2 if 2 * max(picture.size) <= _MAX_EDGE_PX else 1
    as_pdf = io.BytesIO()
    picture.save(as_pdf, "PDF", resolution=OCR_DPI / zoom, quality=95)
    return reader.read_picture(as_pdf, number)
