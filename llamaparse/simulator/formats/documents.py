"""Read the requested pages of a document. This blocks, so call it in a thread.

The type is detected from the content, and from the name only for plain text, because extensions are often wrong. As
at the provider, only PDFs and images can do without a known extension.
"""

import re
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import pypdfium2
import pypdfium2.raw

from llamaparse.simulator.api.parse_request import PageSelection, ParseParams
from llamaparse.simulator.formats.markup import csv_pages, html_pages, rtf_pages, text_pages
from llamaparse.simulator.formats.office import read_package
from llamaparse.simulator.formats.pages import (
    CHARS_PER_PAGE,
    NO_TEXT_LAYER,
    Content,
    DocumentKind,
    Page,
    UnreadableDocument,
)
from parsegate_local.pdfium import PDFIUM_LOCK

HEAD_BYTES: Final = 1024
IMAGE_MAGIC: Final = (b"\x89PNG\r\n\x1a\n", b"\xff\xd8\xff", b"GIF87a", b"GIF89a", b"II*\x00", b"MM\x00*", b"BM")
HEIC_BRANDS: Final = (b"ftypheic", b"ftypheix", b"ftyphevc", b"ftyphevx", b"ftypmif1", b"ftypmsf1")
OLD_OFFICE_MAGIC: Final = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
OLD_OFFICE_SUFFIXES: Final = (".doc", ".dot", ".xls", ".ppt", ".pot")
NO_OLD_OFFICE: Final = "UNSUPPORTED_FILE_TYPE: the simulator cannot read DOC, XLS or PPT files, but LlamaParse can."
BYTE_ORDER_MARKS: Final = {b"\xff\xfe": "utf-16", b"\xfe\xff": "utf-16", b"\xef\xbb\xbf": "utf-8-sig"}
BINARY_BYTES: Final = re.compile(rb"[\x00-\x08\x0e-\x1a\x1c-\x1f]")
MAX_BYTES_PER_CHAR: Final = 4
MARKDOWN_SUFFIXES: Final = (".md", ".markdown")
# ![Logo](data:image/png;base64,iVBORw0KGgo=)
INLINE_PICTURE: Final = re.compile(r"!\[([^\[\]]*)\]\(data:image/[^()]*\)")
_KNOWN_EXTENSIONS: Final = (
    "bmp csv doc docm docx dot dotm epub fods fodt gif heic heif htm html jpeg jpg json key markdown md numbers odp "
    "ods odt pages png pot potm potx ppt pptm pptx prn rtf svg sxw tab tif tiff tsv txt vsdx webp xhtml xls xlsb xlsm "
    "xlsx xml"
)
KNOWN_SUFFIXES: Final = frozenset(f".{name}" for name in _KNOWN_EXTENSIONS.split())


@dataclass(frozen=True)
class ExtractedDocument:
    """The selected pages of a document that has `total_pages`."""

    total_pages: int
    pages: tuple[Page, ...]
    kind: DocumentKind = "document"
    cells_by_sheet: tuple[int, ...] = ()
    """Non-empty cells of every sheet of a spreadsheet, selected or not."""

    @property
    def failed_pages(self) -> int:
        return sum(page.error is not None for page in self.pages)


@dataclass(frozen=True)
class ReadingFaults:
    """Other ways in which the provider may read a document. `llamaparse.simulator.faults.FAULTS` describes them."""

    long_page_whole: bool = False
    long_page_refused: bool = False
    markdown_pictures_drawn: bool = False
    markdown_refused: bool = False


@dataclass(frozen=True)
class DocumentReader:
    """Reads documents within the configured limits.

    Attributes:
        max_pages: a job with more pages fails with `TOO_MANY_PAGES`.
        max_page_text_bytes: a page's text and Markdown are truncated to this size (64 KB at the provider).
    """

    max_pages: int
    max_page_text_bytes: int
    faults: ReadingFaults = field(default_factory=ReadingFaults)

    def read(self, path: Path, name: str, params: ParseParams) -> ExtractedDocument:
        """Read the selected pages.

        Raises:
            UnreadableDocument: with the provider's reason code.
            OSError: the file no longer exists.
        """
        size = path.stat().st_size
        if size == 0:
            raise UnreadableDocument("NO_DATA_FOUND_IN_FILE")
        with path.open("rb") as file:
            head = file.read(HEAD_BYTES)
        selection = params.page_ranges.selection()
        if b"%PDF-" in head or (name.lower().endswith(".pdf") and not _is_image(head)):
            document = self._read_pdf(path, selection)
        else:
            document = self._select_pages(self._read_content(path, name, head, size, params), selection)
        if not any(page.text.strip() or page.error for page in document.pages):
            raise UnreadableDocument("NO_DATA_FOUND_IN_FILE")
        return document

    def _read_content(self, path: Path, name: str, head: bytes, size: int, params: ParseParams) -> Content:
        if _is_image(head):
            return Content("document", [Page(1, error=NO_TEXT_LAYER)])
        if Path(name).suffix.lower() not in KNOWN_SUFFIXES:
            raise UnreadableDocument("UNSUPPORTED_FILE_TYPE")
        if head.startswith(OLD_OFFICE_MAGIC) and name.lower().endswith(OLD_OFFICE_SUFFIXES):
            raise UnreadableDocument(NO_OLD_OFFICE)
        if head.startswith(b"PK\x03\x04"):
            return read_package(path, name, params)
        if size > self.max_pages * CHARS_PER_PAGE * MAX_BYTES_PER_CHAR:
            raise UnreadableDocument("DOCUMENT_TOO_LARGE")
        text = _decode(path.read_bytes())
        if text.startswith("{\\rtf"):
            return Content("document", rtf_pages(text))
        match _text_kind(name, text):
            case "html":
                return Content("document", list(html_pages(text)))
            case "csv":
                return Content("text", list(csv_pages(text, "\t" if name.lower().endswith(".tsv") else None)))
            case "markdown":
                return self._read_markdown(text)
            case _:
                return Content("text", list(text_pages(text)))

    def _read_markdown(self, text: str) -> Content:
        if self.faults.markdown_refused:
            raise UnreadableDocument("UNSUPPORTED_FILE_TYPE")
        if self.faults.markdown_pictures_drawn:
            text = INLINE_PICTURE.sub(r"\1", text)
        return Content("text", list(text_pages(text)))

    def _select_pages(self, content: Content, selection: PageSelection) -> ExtractedDocument:
        all_pages = content.pages
        self._check_count(selection.count(len(all_pages)))
        selected = tuple(self._truncate(all_pages[number - 1]) for number in selection.page_numbers(len(all_pages)))
        return ExtractedDocument(len(all_pages), selected, content.kind, content.cells_by_sheet)

    def _read_pdf(self, path: Path, selection: PageSelection) -> ExtractedDocument:
        document = _open_pdf(path)
        try:
            with PDFIUM_LOCK:
                total = len(document)
            self._check_count(selection.count(total))
            return ExtractedDocument(
                total, tuple(self._truncate(page) for page in _pdf_pages(document, selection.page_numbers(total)))
            )
        finally:
            with PDFIUM_LOCK:
                document.close()

    def _check_count(self, count: int) -> None:
        if count > self.max_pages:
            raise UnreadableDocument("TOO_MANY_PAGES")

    def _truncate(self, page: Page) -> Page:
        limit = self.max_page_text_bytes
        size = max(len(page.text.encode(errors="replace")), len(page.markdown.encode(errors="replace")))
        if size <= limit or self.faults.long_page_whole:
            return page
        if self.faults.long_page_refused:
            raise UnreadableDocument("DOCUMENT_TOO_LARGE")
        text, markdown = (value.encode()[:limit].decode(errors="ignore") for value in (page.text, page.markdown))
        return replace(page, text=text, markdown=markdown)


def _is_image(head: bytes) -> bool:
    is_webp = head.startswith(b"RIFF") and head[8:12] == b"WEBP"
    return head.startswith(IMAGE_MAGIC) or is_webp or head[4:12] in HEIC_BRANDS


def _open_pdf(path: Path) -> Any:
    try:
        with PDFIUM_LOCK:
            return pypdfium2.PdfDocument(path)
    except pypdfium2.PdfiumError as error:
        locked = error.err_code in (pypdfium2.raw.FPDF_ERR_PASSWORD, pypdfium2.raw.FPDF_ERR_SECURITY)
        raise UnreadableDocument("PDF_IS_PROTECTED" if locked else "PDF_IS_BROKEN") from error


def _pdf_pages(document: Any, numbers: Iterator[int]) -> Iterator[Page]:
    for number in numbers:
        with PDFIUM_LOCK:
            page = _pdf_page(document, number)
        yield page


def _pdf_page(document: Any, number: int) -> Page:
    """Read one page. The caller holds the PDFium lock, which destructors need too, so close everything here."""
    try:
        with closing(document[number - 1]) as page:
            width, height = page.get_size()
            with closing(page.get_textpage()) as textpage:
                raw: str = textpage.get_text_range()
            object_types = {item.type for item in page.get_objects(max_depth=1)}
    except pypdfium2.PdfiumError as error:
        return Page(number, error=f"the page is damaged: {error}")
    # U+FFFE is how PDFium reports a hyphen at the end of a line.
    lines = [line.rstrip() for line in raw.replace("\ufffe", "-").replace("\x00", "").splitlines()]
    text = "\n".join(lines).strip("\n")
    if object_types and not text:  # an empty page is blank, not failed
        return Page(number, error=NO_TEXT_LAYER, width=width, height=height)
    has_figure = pypdfium2.raw.FPDF_PAGEOBJ_IMAGE in object_types
    return Page(number, text=text, markdown=text, width=width, height=height, has_figure=has_figure)


def _decode(raw: bytes) -> str:
    """Decode UTF-8, UTF-16 with a byte order mark, or Windows-1252.

    Raises:
        UnreadableDocument: the content is binary.
    """
    encoding = next((name for mark, name in BYTE_ORDER_MARKS.items() if raw.startswith(mark)), "utf-8")
    if encoding != "utf-16" and BINARY_BYTES.search(raw):
        raise UnreadableDocument("UNSUPPORTED_FILE_TYPE")
    try:
        return raw.decode(encoding)
    except UnicodeDecodeError:
        return raw.decode("cp1252", errors="replace")


def _text_kind(name: str, text: str) -> str:
    suffix = Path(name).suffix.lower()
    if suffix in (".html", ".htm", ".xhtml") or text[:HEAD_BYTES].lstrip().lower().startswith(
        ("<!doctype html", "<html")
    ):
        return "html"
    if suffix in MARKDOWN_SUFFIXES:
        return "markdown"
    return "csv" if suffix in (".csv", ".tsv") else "text"
