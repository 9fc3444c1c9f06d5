"""Compare a signed file with the PDF in it. The headers of its pieces may lie where they do no harm, as in a logo."""

from contextlib import closing
from typing import BinaryIO, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from domain.errors import DocumentRefused
from parsegate_local.pdf.document import PAGE_ERRORS, open_pdf
from parsegate_local.pdfium import PDFIUM_LOCK
from parsegate_local.process.steps import Steps

_PICTURE_PX: Final = 500
"""The longer side. Grey levels are compared exactly, so the text need not be legible."""


def have_same_pages(signed: BinaryIO, extracted: BinaryIO, steps: Steps) -> bool:
    """Whether every page reads and looks the same in both files. False if one cannot be compared."""
    if steps.skipped:
        return False
    try:
        with PDFIUM_LOCK, open_pdf(signed) as found, open_pdf(extracted) as expected:
            if len(found) != len(expected):
                return False
            for number in range(1, len(found) + 1):
                steps.begin([number])
                if _text_and_picture(found, number) != _text_and_picture(expected, number):
                    return False
    except (DocumentRefused, *PAGE_ERRORS):
        return False
    return True


def _text_and_picture(document: pdfium.PdfDocument, number: int) -> tuple[str, bytes]:
    """Return a page's text and its pixels. The images on a page of text are left out, because they are not read."""
    with closing(document[number - 1]) as page, closing(page.get_textpage()) as text_page:
        text = text_page.get_text_range()
        if text:
            for image in page.get_objects(filter=[pdfium_c.FPDF_PAGEOBJ_IMAGE]):
                pdfium_c.FPDFPageObj_SetIsActive(image, False)
        with closing(page.render(scale=_PICTURE_PX / max(page.get_size()), grayscale=True)) as bitmap:
            return text, bytes(bitmap.buffer)
