"""The local parser, which mock mode and fallbacks use instead of the provider."""

from collections.abc import Sequence
from typing import BinaryIO, Final

from domain.errors import PERMANENT_FAILURES, DocumentRefused
from domain.job.documents import ParsedDocument
from domain.job.page_ranges import parse_target_pages
from parsegate_local.file_types.file_kind import file_kind
from parsegate_local.pdf.images import read_image
from parsegate_local.pdf.reader import read_pdf
from parsegate_local.process.steps import Steps

# These readers take as long to load as several pages of a PDF take to read.
lazy from parsegate_local.other_formats import read_other_format

_ALL_PAGES: Final = 10**9


def parse_locally(
    content: BinaryIO,
    filename: str,
    *,
    max_pages: int | None = None,
    target_pages: str | None = None,
    languages: Sequence[str] = (),
    charset: str | None = None,
    encoding: str | None = None,
    verify: bool = True,
    require_text: bool = True,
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
        charset: the encoding that was stated for a text file.
        encoding: the charset to use instead of a guess. Unlike `charset`, it yields to what the file declares.
        verify: check the pages of a PDF against pictures of them. Without that, the result has a warning.
        require_text: refuse the document if none of these pages has text. False if the caller has others that do.
        steps: set by the child process.

    Returns:
        The selected pages. Unreadable ones are included and marked as failed.

    Raises:
        DocumentRefused: with one of the provider's reason codes: UNSUPPORTED_FILE_TYPE, PDF_IS_PROTECTED,
            PDF_IS_BROKEN, NO_DATA_FOUND_IN_FILE, DOCUMENT_TOO_LARGE or TOO_MANY_PAGES.
        RequestRejected: `target_pages` is malformed.
    """
    spans = parse_target_pages(target_pages) if target_pages is not None else [(1, max_pages or _ALL_PAGES)]

    def select_pages(page_count: int) -> list[int]:
        return [number for first, last in spans for number in range(first, min(last, page_count) + 1)]

    kind = file_kind(content, filename)
    if kind == "pdf":
        parsed = read_pdf(content, select_pages, languages, steps or Steps(), verify=verify)
    elif kind in {"image", "tiff"}:
        parsed = read_image(content, select_pages, languages, steps or Steps())
    else:
        parsed = read_other_format(content, filename, kind, select_pages, charset, encoding)
    pages = parsed.pages
    if not pages:
        raise DocumentRefused(
            "The document has none of the requested pages. Check which pages are selected.",
            reason="NO_DATA_FOUND_IN_FILE",
        )
    if require_text and not parsed.has_text:
        error = next((page.error for page in pages if page.error), None)
        no_text = " ".join([PERMANENT_FAILURES["NO_DATA_FOUND_IN_FILE"], *parsed.warnings])  # a warning may say why
        raise DocumentRefused(error or no_text, reason="NO_DATA_FOUND_IN_FILE")
    return parsed
