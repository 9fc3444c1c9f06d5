"""Read an image file with OCR. Each frame of a TIFF is a page."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import BinaryIO, Final

from PIL import Image

from domain.errors import DocumentRefused
from domain.job.documents import ParsedDocument, ParsedPage
from domain.result.page_warnings import summarize
from parsegate_local.pdf.document import check_page_count
from parsegate_local.pdf.engine import OCR_DPI, POINTS_PER_INCH
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ocr.picture import fitting_scale, scaled
from parsegate_local.pdf.reader import PageReader, damaged_page
from parsegate_local.previews.page_image import IMAGE_ERRORS, IMAGE_NAMES, in_8_bits, on_white, open_image, upright
from parsegate_local.process.steps import Steps

_MAX_SMALL_EDGE_PX: Final = 2048
"""An image has no size in points. One up to this size is taken to have half of `OCR_DPI`."""
_DRAFT_SLACK: Final = 0.8
"""A JPEG may be decoded this much smaller than it could be read, which halves a photo of 48 megapixels."""


def read_image(
    content: BinaryIO, select_pages: Callable[[int], list[int]], languages: Sequence[str], steps: Steps
) -> ParsedDocument:
    """Read the selected frames. The arguments are those of `read_pdf`.

    Raises:
        DocumentRefused: the image is damaged or of an unsupported type, or has too many pixels or frames.
    """
    numbers = select_pages(check_page_count(_count_frames(content)))
    reader = PageReader(languages, steps)
    pages = {page.page_number: page for page in steps.skipped_pages()}
    for number in numbers:
        if number not in pages:
            steps.begin([number])
            pages[number] = _read_frame(content, number, reader)
    in_order = tuple(pages[number] for number in numbers)
    return ParsedDocument(in_order, warnings=summarize(in_order))


def _count_frames(content: BinaryIO) -> int:
    try:
        file = open_image(content)
    except IMAGE_ERRORS:
        raise DocumentRefused(
            f"The image is damaged, or of a type that the local parser cannot read. It reads {IMAGE_NAMES}.",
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
    try:
        picture = _grey_frame(content, number - 1)
    except Image.DecompressionBombError:  # only the first frame is checked when the file is opened
        return replace(damaged_page(number), error=f"Page {number} has too many pixels for the local parser.")
    except IMAGE_ERRORS:
        return damaged_page(number)
    dpi = OCR_DPI / 2 if max(picture.size) <= _MAX_SMALL_EDGE_PX else OCR_DPI
    page = Box(0, 0, picture.width * POINTS_PER_INCH / dpi, picture.height * POINTS_PER_INCH / dpi)
    return reader.read_picture(picture, page, number)


def _grey_frame(content: BinaryIO, index: int) -> Image.Image:
    """Decode a frame within OCR's limits. It becomes grey first, because colour takes four times the memory."""
    with open_image(content) as file:
        if index:
            file.seek(index)
        scale = _DRAFT_SLACK * fitting_scale(*file.size)
        file.draft("L", (max(round(file.width * scale), 1), max(round(file.height * scale), 1)))
        picture = in_8_bits(upright(file))
        if picture.mode == "LAB":  # Pillow converts it only to colour
            picture = picture.getchannel("L")
        picture = (on_white(picture, "L") if picture.has_transparency_data else picture).convert("L")
    return scaled(picture, min(fitting_scale(*picture.size), 1))
