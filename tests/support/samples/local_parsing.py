"""Calls of the local parser, as its tests make them."""

import io
from typing import Any

import pytest
from fpdf import FPDF
from PIL import Image, ImageDraw, ImageFont

from domain.errors import PERMANENT_FAILURES, DocumentRefused
from domain.job.documents import ParsedDocument, ParsedPage
from parsegate_local.parser import parse_locally
from tests.support.samples import expensive_pdfs
from tests.support.samples.documents import new_pdf

SENTENCE = "The invoice is due on Friday"


def parse(content: bytes | str, name: str = "a.txt", **pages: Any) -> ParsedDocument:
    """Parse a document from memory; text is sent as UTF-8."""
    return parse_locally(io.BytesIO(content.encode() if isinstance(content, str) else content), name, **pages)


def one_page(content: bytes | str, name: str = "a.txt") -> ParsedPage:
    """The only page of a document, which can be read."""
    (page,) = parse(content, name).pages
    assert page.success
    return page


def refused(content: bytes | str, name: str = "a.txt", **pages: Any) -> str:
    """The provider's word with which a document is refused."""
    with pytest.raises(DocumentRefused) as refusal:
        parse(content, name, **pages)
    assert refusal.value.reason in PERMANENT_FAILURES
    assert str(refusal.value).endswith(".")
    return refusal.value.reason


def typed(pdf: FPDF, *lines: str, size: float = 11, gap: float = 0) -> None:
    """Write lines below each other, and leave a gap."""
    pdf.set_font("Helvetica", size=size)
    for line in lines:
        pdf.cell(0, size * 0.55, line, new_x="LMARGIN", new_y="NEXT")
    pdf.ln(gap)


def pdf_of(*pages: tuple[str, ...]) -> bytes:
    pdf = new_pdf()
    for lines in pages:
        pdf.add_page()
        typed(pdf, *lines)
    return bytes(pdf.output())


def saved(document: Any) -> bytes:
    """The bytes of a Word, Excel or PowerPoint document."""
    output = io.BytesIO()
    document.save(output)
    return output.getvalue()


def composed(drawing: bytes, *more: bytes, catalog: bytes = b"", page: bytes = b"", font: bytes = b"") -> bytes:
    """A page with further entries. `more` are objects from number 5."""
    font = font or b"/Subtype/Type1/BaseFont/Helvetica"
    return expensive_pdfs.pdf_of(
        b"<</Type/Catalog/Pages 2 0 R%b>>" % catalog,
        b"<</Type/Pages/Count 1/Kids[3 0 R]>>",
        b"<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents 4 0 R/Resources<</Font<</F1<<%b>>>>>>%b>>"
        % (font, page),
        expensive_pdfs.stream(b"", drawing),
        *more,
    )


def scan(text: str = SENTENCE) -> Image.Image:
    picture = Image.new("L", (700, 200), 255)
    ImageDraw.Draw(picture).text((30, 70), text, font=ImageFont.load_default(36), fill=0)
    return picture
