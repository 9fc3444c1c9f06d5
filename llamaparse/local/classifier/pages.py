"""Classify the pages of a PDF, and parse the easy ones. OCR is never used."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Sequence
from typing import BinaryIO, Final

import pypdfium2 as pdfium

from domain.job.documents import ParsedPage
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from llamaparse.local.classifier.graphics import graphics_reason, is_rule, is_scan
from llamaparse.local.classifier.marks import Kind, has_annotations, is_one_colour, page_marks
from llamaparse.local.classifier.tables import has_aligned_cells, has_detected_table
from llamaparse.local.classifier.wording import has_blanks, has_formula, is_garbled
from llamaparse.local.clean_text import clean
from llamaparse.local.file_kind import file_kind
from llamaparse.local.pdf.document import count_pdf_pages, text_layer, text_within_edges
from llamaparse.local.pdf.engine import Layout
from llamaparse.local.pdf.page import build_page, is_right_to_left
from llamaparse.local.pdf.reader import check_page_count, open_source
from llamaparse.local.pdf.rows import Box, page_rows
from llamaparse.local.steps import Steps

_ESSENTIAL: Final = re.compile(r"[^\W_]|[%§$¢-¥₠-₿\U00010000-\U0010ffff]")
_MAX_COLUMNS: Final = 3
_MAX_ROTATED_SHARE: Final = 0.1
"""Enough for a watermark, or a note along the edge."""


def classify_pdf(
    content: BinaryIO, pages: Sequence[int] | None = None, *, with_text: bool = True, steps: Steps | None = None
) -> ClassifiedPages:
    """Classify those of `pages` that exist, or all pages. Any other type of file has no classes.

    Raises:
        DocumentRefused: PDF_IS_BROKEN, PDF_IS_PROTECTED or TOO_MANY_PAGES.
    """
    if file_kind(content, "") != "pdf":
        return ClassifiedPages()
    existing = range(1, check_page_count(count_pdf_pages(content)) + 1)
    numbers = existing if pages is None else sorted({number for number in pages if number in existing})
    classes = {number: PageClass(number, PageReason.UNREADABLE) for number in numbers}
    parsed: dict[int, ParsedPage] = {}
    steps = steps or Steps()
    for batch in steps.batches(numbers):
        with open_source(content) as source:
            for number, layout in source.engine.analyze(batch).items():
                steps.begin([number])
                try:
                    layer = text_layer(source.document, number)
                    page = build_page(number, layout, layer)
                    classes[number] = PageClass(number, _reason(source.document, layout, layer, page))
                except (pdfium.PdfiumError, ValueError, ArithmeticError):  # the latter two for impossible geometry
                    continue
                if with_text and classes[number].is_easy:
                    parsed[number] = page
    if sum(page.reason is PageReason.BLANK for page in classes.values()) == len(existing):
        # Nobody submits an empty document on purpose, so its content is more likely beyond this reader.
        return ClassifiedPages(tuple(PageClass(number, PageReason.UNREADABLE) for number in numbers))
    return ClassifiedPages(tuple(classes.values()), tuple(parsed[number] for number in sorted(parsed)))


def _reason(document: pdfium.PdfDocument, layout: Layout, layer: str, page: ParsedPage) -> PageReason:
    """Return the first rule that the page breaks. The most telling reasons come first."""
    number, area = page.page_number, Box(0, 0, layout.width, layout.height)
    marks, rows = page_marks(document, number), page_rows(layout)
    if is_scan(area, marks):
        return PageReason.SCAN
    if has_annotations(document, number):
        return PageReason.FORM
    if not page.text and not layer.strip():
        is_blank = all(mark.kind is Kind.RECTANGLE for mark in marks) and is_one_colour(document, number)
        return PageReason.BLANK if is_blank else PageReason.SCAN
    graphics = graphics_reason(area, marks, [cell for row in rows for cell in row])
    rules: tuple[tuple[PageReason, Callable[[], bool]], ...] = (
        (PageReason.LAYOUT, lambda: is_right_to_left(layer)),
        (PageReason.TABLE, lambda: has_detected_table(layout)),
        (PageReason.FORM, lambda: graphics is PageReason.FORM or has_blanks(page.text)),
        (PageReason.PICTURE, lambda: graphics is PageReason.PICTURE),
        (PageReason.FORMULA, lambda: has_formula(layout, rows, page.text)),
        (PageReason.TABLE, lambda: has_aligned_cells(layout, rows, [mark for mark in marks if is_rule(mark)])),
        (PageReason.GARBLED, lambda: is_garbled(layout, layer, page.text)),
        (PageReason.LAYOUT, lambda: _is_unusual(layout)),
        (PageReason.LAYOUT, lambda: _lacks(page, layer) and _lacks(page, text_within_edges(document, number))),
    )
    return next((reason for reason, applies in rules if applies()), PageReason.PLAIN_TEXT)


def _is_unusual(layout: Layout) -> bool:
    signals = layout.complexity.layout if layout.complexity else None
    rotated = sum(len(item.text) for item in layout.text_items if item.rotation)
    total = sum(len(item.text) for item in layout.text_items)
    return signals is None or signals.column_count > _MAX_COLUMNS or rotated > _MAX_ROTATED_SHARE * total


def _lacks(page: ParsedPage, layer: str) -> bool:
    """Whether a character that PDFium finds is missing from the Markdown. liteparse rewrites bullets and dashes."""
    missing = Counter(clean(layer)) - Counter(page.markdown)
    return not page.markdown or any(map(_ESSENTIAL.match, missing))
