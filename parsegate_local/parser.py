"""The local parser, which mock mode and fallbacks use instead of the provider."""

from __future__ import annotations

from collections.abc import Sequence
from typing import BinaryIO, Final

from domain.errors import PERMANENT_FAILURES, DocumentRefused
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.page_ranges import parse_target_pages
from parsegate_local.file_kind import FileKind, file_kind
from parsegate_local.mail import read_mail
from parsegate_local.office.old_word import old_word_warnings
from parsegate_local.office.reader import PageSelector, read_office
from parsegate_local.office.xml_workbook import read_xml_workbook
from parsegate_local.pdf.images import read_image
from parsegate_local.pdf.reader import read_pdf
from parsegate_local.steps import Steps
from parsegate_local.text import read_csv, read_html, read_markdown, read_text
from parsegate_local.text_kind import text_kind

_ALL_PAGES: Final = 10**9
_REFUSALS: Final[dict[FileKind, tuple[str, str]]] = {
    "empty": ("NO_DATA_FOUND_IN_FILE", "The file is empty."),
}


def parse_locally(
    content: BinaryIO,
    filename: str,
    *,
    max_pages: int | None = None,
    target_pages: str | None = None,
    languages: Sequence[str] = (),
    steps: Steps | None = None,
) -> ParsedDocument:
    """Parse a document into pages of text and Markdown.

    PDFs are streamed. Other documents are loaded into memory, up to a limit for each type.

    Args:
        content: seekable and binary. It is left open.
        filename: its suffix decides the type if the content is ambiguous.
        max_pages: the maximum number of pages to read.
        target_pages: the pages to read, such as ``1,3,5-8``. Overrides `max_pages`, as at the provider.
        languages: the provider's codes of the languages for OCR.
        steps: set by the child process.

    Returns:
        A document with at least one readable page. Unreadable pages are included and marked as failed.

    Raises:
        DocumentRefused: with one of the provider's reason codes: UNSUPPORTED_FILE_TYPE, PDF_IS_PROTECTED,
            PDF_IS_BROKEN, NO_DATA_FOUND_IN_FILE, DOCUMENT_TOO_LARGE or TOO_MANY_PAGES.
        RequestRejected: `target_pages` is malformed.
    """
    spans = parse_target_pages(target_pages) if target_pages is not None else [(1, max_pages or _ALL_PAGES)]

    def select_pages(page_count: int) -> list[int]:
        return [number for first, last in spans for number in range(first, min(last, page_count) + 1)]

    kind = file_kind(content, filename)
    if kind in {"pdf", "image", "tiff"}:
        parsed = (read_pdf if kind == "pdf" else read_image)(content, select_pages, languages, steps or Steps())
    else:
        pages = tuple(_read(content, filename, kind, select_pages))
        parsed = ParsedDocument(pages, warnings=old_word_warnings(content) if kind == "old_office" else ())
    pages = parsed.pages
    if not pages:
        raise DocumentRefused(
            "The document has none of the requested pages. Check target_pages.", reason="NO_DATA_FOUND_IN_FILE"
        )
    if not any(page.success and page.text.strip() for page in pages):
        error = next((page.error for page in pages if page.error), None)
        raise DocumentRefused(error or PERMANENT_FAILURES["NO_DATA_FOUND_IN_FILE"], reason="NO_DATA_FOUND_IN_FILE")
    return parsed


def _read(content: BinaryIO, filename: str, kind: FileKind, select_pages: PageSelector) -> list[ParsedPage]:
    match text_kind(content, filename, kind):
        case "mail":
            return _filter_pages(read_mail(content), select_pages)
        case "xml_workbook":
            return _filter_pages(read_xml_workbook(content), select_pages)
        case "docx" | "xlsx" | "pptx" | "old_office" | "unknown":
            return read_office(content, kind, select_pages)
        case "html":
            return _filter_pages(read_html(content), select_pages)
        case "csv":
            return _filter_pages(read_csv(content, filename), select_pages)
        case "markdown":
            return _filter_pages(read_markdown(content), select_pages)
        case "text":
            return _filter_pages(read_text(content), select_pages)
        case _:
            reason, message = _REFUSALS[kind]
            raise DocumentRefused(message, reason=reason)


def _filter_pages(pages: list[ParsedPage], select_pages: PageSelector) -> list[ParsedPage]:
    return [pages[number - 1] for number in select_pages(len(pages))]
