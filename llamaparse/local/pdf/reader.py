"""Read a PDF in batches of pages, and its scanned pages with OCR."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import BinaryIO, Final

import pypdfium2 as pdfium

from domain.errors import DocumentRefused
from domain.job.documents import ParsedDocument, ParsedPage
from llamaparse.local.pdf.document import count_pdf_pages, has_form, ink_share, open_pdf, text_layer
from llamaparse.local.pdf.engine import Engine, Layout, is_legible, open_engine
from llamaparse.local.pdf.page import build_page
from llamaparse.local.pdf.tessdata import choose_languages
from llamaparse.local.steps import Steps

MAX_PAGES: Final = 20_000
_MAX_BLANK_INK: Final = 0.00005
"""Less than one short word."""
_MAX_DUST_INK: Final = 0.001
"""A page with no more ink than this, in which OCR finds nothing, is a scan of an empty sheet."""
_MAX_STAMP_CHARACTERS: Final = 200
"""A scan may carry a little real text, such as a page number or the name of the scanning app."""
_MIN_SCAN_COVERAGE: Final = 0.4
_MAX_LISTED_PAGES: Final = 10


def read_pdf(
    content: BinaryIO, select_pages: Callable[[int], list[int]], languages: Sequence[str], steps: Steps
) -> ParsedDocument:
    """Read the selected pages. One that cannot be read is included as a failed page.

    Args:
        content: seekable. It is streamed, so memory does not grow with the file.
        select_pages: takes the page count and returns the 1-based page numbers to read.
        languages: the provider's codes of the languages for OCR.

    Raises:
        DocumentRefused: PDF_IS_BROKEN, PDF_IS_PROTECTED or TOO_MANY_PAGES.
    """
    numbers = select_pages(check_page_count(count_pdf_pages(content)))
    reader, pages = PageReader(languages, steps), {page.page_number: page for page in steps.skipped_pages()}
    for batch in steps.batches(numbers):
        # Opened again for each batch, because PDFium keeps every font and image that it has loaded.
        with open_source(content) as source:
            layouts = source.engine.analyze(batch)
            pages |= {number: reader.read(source, number, layouts.get(number)) for number in batch}
    return ParsedDocument(tuple(pages[number] for number in numbers), warnings=reader.warnings())


def check_page_count(count: int) -> int:
    """Return `count`, or raise `DocumentRefused` if it is over the limit."""
    if count > MAX_PAGES:
        raise DocumentRefused(
            f"The document exceeds the limit of {MAX_PAGES:,} pages. Split it into smaller files.",
            reason="TOO_MANY_PAGES",
        )
    return count


def damaged_page(number: int) -> ParsedPage:
    """Return the failed page for one that cannot be decoded."""
    return _failed(number, "is damaged and cannot be read.")


@dataclass(frozen=True, slots=True)
class Source:
    """One PDF, open in both libraries."""

    document: pdfium.PdfDocument
    engine: Engine


@contextmanager
def open_source(content: BinaryIO) -> Iterator[Source]:
    """Open a PDF for one batch of pages."""
    with open_pdf(content) as document, open_engine(content, has_form=has_form(document)) as engine:
        yield Source(document, engine)


@dataclass
class PageReader:
    """Decides how to read each page of a document, and collects warnings about them."""

    language_codes: Sequence[str]
    steps: Steps
    _incomplete: list[int] = field(default_factory=list)
    """Pages that needed a language that is not installed."""

    def read(self, source: Source, number: int, layout: Layout | None) -> ParsedPage:
        """Read a page from its text layer, or with OCR if that is missing or unusable."""
        if layout is None:
            return damaged_page(number)
        self.steps.begin([number])
        try:
            page = build_page(number, layout, text_layer(source.document, number))
            if layout.complexity is not None and layout.complexity.is_garbled:
                return self._recognize(source, number, number, "has text in a font that cannot be decoded")
            if not page.text:
                scanned = self._read_scan(source, number, number)
                return scanned if scanned.text or scanned.error else page
            return self._read_stamped_scan(source, page) if _is_stamped_scan(layout) else page
        except (pdfium.PdfiumError, ValueError):  # the latter for a page too thin to draw
            return damaged_page(number)

    def read_picture(self, content: BinaryIO, number: int) -> ParsedPage:
        """Read a PDF of one scanned page, and give it `number`."""
        with open_source(content) as source:
            return self._read_scan(source, 1, number)

    def warnings(self) -> tuple[str, ...]:
        """Name the pages that may lack text, and say what to install."""
        if not self._incomplete:
            return ()
        listed = ", ".join(map(str, self._incomplete[:_MAX_LISTED_PAGES]))
        more = " and others" if len(self._incomplete) > _MAX_LISTED_PAGES else ""
        advice = choose_languages(self.language_codes).advice
        return (f"Scanned text may be missing on page {listed}{more}, because an OCR language is missing. {advice}",)

    def _read_scan(self, source: Source, position: int, number: int) -> ParsedPage:
        ink = ink_share(source.document, position)
        if ink <= _MAX_BLANK_INK:
            return ParsedPage(number)
        page = self._recognize(source, position, number, "has no text layer")
        if page.success and not page.text and ink > _MAX_DUST_INK:
            return _failed(number, "has no text layer, and OCR found no text on it.")
        return page

    def _read_stamped_scan(self, source: Source, page: ParsedPage) -> ParsedPage:
        """The picture may also be a mere background, so the page is kept as it is unless OCR finds real words."""
        languages = choose_languages(self.language_codes)
        if languages.missing:
            self._incomplete.append(page.page_number)
        layout = source.engine.recognize(page.page_number, languages)
        return build_page(page.page_number, layout) if layout is not None and is_legible(layout) else page

    def _recognize(self, source: Source, position: int, number: int, problem: str) -> ParsedPage:
        languages = choose_languages(self.language_codes)
        if languages.missing:
            self._incomplete.append(number)
        if not languages.available:
            return _failed(number, f"{problem}, and OCR is not available. {languages.advice}")
        layout = source.engine.recognize(position, languages)
        if layout is None:
            return _failed(number, f"{problem}, and OCR failed. Check the language data in {languages.folder}.")
        return build_page(number, layout)


def _is_stamped_scan(layout: Layout) -> bool:
    """Whether a page is mostly picture and has little text, which did not come from an earlier OCR."""
    signals = layout.complexity
    if signals is None or signals.text_length > _MAX_STAMP_CHARACTERS or "invisible-text-layer" in signals.reasons:
        return False
    return bool(signals.full_page_image or signals.image_coverage >= _MIN_SCAN_COVERAGE)


def _failed(number: int, problem: str) -> ParsedPage:
    return ParsedPage(number, success=False, error=f"Page {number} {problem}")
