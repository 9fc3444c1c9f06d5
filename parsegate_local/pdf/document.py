"""Open a PDF with PDFium, and inspect its pages."""

from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import BinaryIO, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c
from PIL import Image

from domain.errors import DocumentRefused
from domain.result.damage_warnings import EXTRACT_ADVICE
from parsegate_local.pdf.damage.envelope import is_in_pieces
from parsegate_local.pdfium import PDFIUM_LOCK

MAX_PAGES: Final = 20_000
PAGE_ERRORS: Final = (pdfium.PdfiumError, ValueError, ArithmeticError, LookupError)
"""What a damaged page raises, or one with impossible geometry."""
MAX_DECORATIVE_PATHS: Final = 50
"""On a page without text, more drawn paths than this are assumed to be letters drawn as outlines."""
_INSPECTION_PX: Final = 1000
"""The longer side of the picture. One short word still has a hundred pixels of ink."""
_INK_CONTRAST: Final = 40
"""How many of 256 grey levels a pixel must differ from the paper to count as ink."""


class Document(pdfium.PdfDocument):  # type: ignore[misc]
    """An open PDF that can keep one page loaded, because loading it again would lose changes to its objects."""

    _kept: tuple[int, pdfium.PdfPage] | None = None

    @contextmanager
    def load_page(self, number: int) -> Iterator[pdfium.PdfPage]:
        """Load a page, counted from 1, or use the kept one. Hold `PDFIUM_LOCK`."""
        page = self._kept_page(number) or self[number - 1]
        try:
            yield page
        finally:
            if page is not self._kept_page(number):
                page.close()

    def keep_page(self, number: int, page: pdfium.PdfPage) -> None:
        """Let `load_page` use this handle until another page is kept. Only one is, because each holds its images."""
        if self._kept:
            self._kept[1].close()
        self._kept = number, page

    def _kept_page(self, number: int) -> pdfium.PdfPage | None:
        if self._kept and self._kept[0] == number:
            return self._kept[1]
        return None


def count_pdf_pages(content: BinaryIO) -> int:
    """Return the number of pages. Raises the same errors as `open_pdf`."""
    with open_pdf(content) as document, PDFIUM_LOCK:
        return len(document)


@contextmanager
def open_pdf(content: BinaryIO) -> Iterator[Document]:
    """Open a PDF without loading it into memory. Hold `PDFIUM_LOCK` for each use of it.

    Raises:
        DocumentRefused: PDF_IS_BROKEN or PDF_IS_PROTECTED.
    """
    content.seek(0)
    try:
        with PDFIUM_LOCK:
            document = Document(content)
    except pdfium.PdfiumError as error:
        if error.err_code in {pdfium_c.FPDF_ERR_PASSWORD, pdfium_c.FPDF_ERR_SECURITY}:
            raise DocumentRefused(
                "The PDF is password-protected. Remove the password and submit it again.", reason="PDF_IS_PROTECTED"
            ) from error
        if is_in_pieces(content):
            raise DocumentRefused(
                f"This signed file stores its PDF in pieces, and cannot be opened. {EXTRACT_ADVICE}",
                reason="PDF_IS_BROKEN",
            ) from error
        raise DocumentRefused(
            "The PDF is damaged and cannot be opened. Repair it or export it again.", reason="PDF_IS_BROKEN"
        ) from error
    try:
        yield document
    finally:
        with PDFIUM_LOCK:
            document.close()


def has_form(document: pdfium.PdfDocument) -> bool:
    """Whether the document has fields to fill in."""
    with PDFIUM_LOCK:
        return bool(document.get_formtype() != pdfium_c.FORMTYPE_NONE)


def check_page_count(count: int) -> int:
    """Return `count`, or raise `DocumentRefused` if it is over the limit."""
    if count > MAX_PAGES:
        raise DocumentRefused(
            f"The document exceeds the limit of {MAX_PAGES:,} pages. Split it into smaller files.",
            reason="TOO_MANY_PAGES",
        )
    return count


def ink_share(document: Document, number: int) -> float:
    """Return the share of a page that differs from its background, or 0 if it has only a few lines and boxes."""
    with PDFIUM_LOCK, document.load_page(number) as page:
        kinds = Counter(item.type for item in page.get_objects(max_depth=5))
        others = kinds.total() - kinds[pdfium_c.FPDF_PAGEOBJ_PATH] + pdfium_c.FPDFPage_GetAnnotCount(page)
        if not others and kinds[pdfium_c.FPDF_PAGEOBJ_PATH] <= MAX_DECORATIVE_PATHS:
            return 0.0
        with closing(page.render(scale=_INSPECTION_PX / max(page.get_size()), grayscale=True)) as bitmap:
            return share_of_ink(bitmap.to_pil())


def share_of_ink(picture: Image.Image) -> float:
    """Return the share of a grey picture that differs from its background."""
    levels = picture.histogram()
    paper = levels.index(max(levels))
    return sum(count for level, count in enumerate(levels) if abs(level - paper) > _INK_CONTRAST) / sum(levels)
