"""Generated PDFs can be read by an independent library."""

import pypdfium2

from parsegate.doctor.sample_pdf import build_pdf


def test_each_page_has_its_text() -> None:
    pages = ["The first page.", "The second one, of 2.", "And a third"]
    with pypdfium2.PdfDocument(build_pdf(pages)) as document:
        assert [page.get_textpage().get_text_range() for page in document] == pages
