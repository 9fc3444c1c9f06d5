"""Make a page's annotations part of its content, as a viewer shows them."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

_PASSIVE: Final = {pdfium_c.FPDF_ANNOT_LINK, pdfium_c.FPDF_ANNOT_POPUP}
_NOT_SHOWN: Final = pdfium_c.FPDF_ANNOT_FLAG_HIDDEN | pdfium_c.FPDF_ANNOT_FLAG_NOVIEW


@dataclass(slots=True)
class Annotations:
    """What flattening left out.

    Args:
        hidden: the indexes of the annotations that a viewer does not show.
        has_undrawn: a viewer may show one for which PDFium has no appearance. Fields do not count.
    """

    hidden: set[int] = field(default_factory=set)
    has_undrawn: bool = False


def has_annotations(page: pdfium.PdfPage) -> bool:
    """Whether the page has a field, a comment, a stamp or a signature, or is the placeholder of an XFA form."""
    subtypes = set()
    for index in range(pdfium_c.FPDFPage_GetAnnotCount(page)):
        annotation = pdfium_c.FPDFPage_GetAnnot(page, index)
        subtypes.add(pdfium_c.FPDFAnnot_GetSubtype(annotation))
        pdfium_c.FPDFPage_CloseAnnot(annotation)
    return bool(subtypes - _PASSIVE or page.pdf.get_formtype() == pdfium_c.FORMTYPE_XFA_FULL)


def flatten(page: pdfium.PdfPage) -> Annotations:
    """Turn annotations into ordinary text and graphics. Load the page again to see them. The file does not change."""
    # Flattening drops an annotation that has no appearance. Rendering makes PDFium generate those that it can.
    page.render(scale=1 / max(page.get_size())).close()
    found = Annotations()
    for index in range(pdfium_c.FPDFPage_GetAnnotCount(page)):
        annotation = pdfium_c.FPDFPage_GetAnnot(page, index)
        if pdfium_c.FPDFAnnot_GetFlags(annotation) & _NOT_SHOWN:
            found.hidden.add(index)
            pdfium_c.FPDFAnnot_SetFlags(annotation, pdfium_c.FPDF_ANNOT_FLAG_HIDDEN)  # flattening ignores NOVIEW
        elif pdfium_c.FPDFAnnot_GetSubtype(annotation) not in {*_PASSIVE, pdfium_c.FPDF_ANNOT_WIDGET}:
            found.has_undrawn |= bool(annotation) and not pdfium_c.FPDFAnnot_HasKey(annotation, b"AP")
        pdfium_c.FPDFPage_CloseAnnot(annotation)
    pdfium_c.FPDFPage_Flatten(page, pdfium_c.FLAT_NORMALDISPLAY)
    return found
