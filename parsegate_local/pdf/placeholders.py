"""Recognize a PDF whose pages only stand in for the document: a portfolio's cover, or a dynamic form's notice."""

from typing import BinaryIO, Final, NamedTuple

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from domain.job.page_classes import PageReason
from parsegate_local.pdf.document import open_pdf
from parsegate_local.pdfium import PDFIUM_LOCK

_UNSUPPORTED: Final = pdfium.PdfUnspHandler()
"""PDFium reveals a portfolio only by calling this while it opens the file."""
_UNSUPPORTED.setup(add_default=False)


class Placeholder(NamedTuple):
    """Why routing pays for such a PDF, and what local mode says about it."""

    reason: PageReason
    warning: str


_PORTFOLIO: Final = Placeholder(
    PageReason.OMITTED_CONTENT, "The PDF is a portfolio, and its embedded documents were not read. Submit each of them."
)
_DYNAMIC_FORM: Final = Placeholder(
    PageReason.FORM, "The PDF is a dynamic (XFA) form, and its content was not read. Print it to PDF, and submit that."
)


def find_placeholder(content: BinaryIO) -> Placeholder | None:
    """Return None if the document's content is on its pages. Raises the same errors as `open_pdf`."""
    features: set[int] = set()
    with PDFIUM_LOCK:
        _UNSUPPORTED.handlers["features"] = features.add
        with open_pdf(content) as document:
            if pdfium_c.FPDF_UNSP_DOC_PORTABLECOLLECTION in features:
                return _PORTFOLIO
            return _DYNAMIC_FORM if document.get_formtype() == pdfium_c.FORMTYPE_XFA_FULL else None
