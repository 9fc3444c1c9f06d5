"""Draw a page of a PDF for OCR."""

from contextlib import closing
from typing import Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c
from PIL import Image

from parsegate_local.pdf.document import Document
from parsegate_local.pdf.engine import OCR_DPI, POINTS_PER_INCH
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.picture import left_out
from parsegate_local.pdf.ocr.picture import fitting_scale
from parsegate_local.pdfium import PDFIUM_LOCK

_ENOUGH_PX: Final = 2000
"""A picture that is shrunk to fit its page, like a long screenshot, keeps this many pixels on its short edge."""


def render_page(document: Document, number: int, *, with_text: bool) -> tuple[Image.Image, Box]:
    """Return a grey picture of a page, and the page's area in points."""
    with PDFIUM_LOCK, document.load_page(number) as page:
        width, height = page.get_size()
        texts = []
        if not with_text:
            texts = [bulk.address(text.raw) for text in page.get_objects([pdfium_c.FPDF_PAGEOBJ_TEXT])]
        scale = min(max(OCR_DPI / POINTS_PER_INCH, _picture_scale(page)), fitting_scale(width, height))
        with left_out(texts), closing(page.render(scale=scale, grayscale=True)) as bitmap:
            return bitmap.to_pil().copy(), Box(0, 0, width, height)


def _picture_scale(page: pdfium.PdfPage) -> float:
    """Return the pixels per point that keep the detail of the page's largest picture."""
    largest_area = scale = 0.0
    for image in page.get_objects([pdfium_c.FPDF_PAGEOBJ_IMAGE], max_depth=1):
        left, bottom, right, top = image.get_bounds()
        if (area := (right - left) * (top - bottom)) > largest_area:
            largest_area = area
            scale = min(*image.get_px_size(), _ENOUGH_PX) / min(right - left, top - bottom)
    return scale
