"""Classify a file that is not a PDF. It stays local as a whole or not at all, because its pages are not fixed."""

import re
from typing import BinaryIO, Final

from domain.job.document_extensions import has_document_extension
from domain.job.documents import ParsedPage
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from domain.result.page_warnings import PICTURE_SLIDE_WARNING
from parsegate_local.caveats import Caveat, collect_caveats
from parsegate_local.classifier.files.checks import NeedsProvider, check_package_links
from parsegate_local.classifier.files.slides import read_checked_slides
from parsegate_local.classifier.files.text import read_checked_text
from parsegate_local.classifier.files.web import read_checked_html
from parsegate_local.classifier.files.word import read_checked_word
from parsegate_local.classifier.files.workbook import read_checked_workbook
from parsegate_local.estimates.layout import parse_number
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.file_types.file_extension import detect_extension
from parsegate_local.file_types.file_kind import FileKind, file_kind, file_suffix
from parsegate_local.file_types.text_kind import encodes_document, text_kind
from parsegate_local.office.expansion import check_expansion
from parsegate_local.office.package import child
from parsegate_local.office.reader import load_package, translated_errors
from parsegate_local.text.encoding import assume_encoding

MAX_WORD_PAGE_CHARACTERS: Final = 12_000
"""Twice what a page of small print holds. A longer one stands for several pages whose breaks were not recorded."""
MIN_MISSING_PAGES: Final = 2
"""The estimate of a Word file is often one page too high."""
NO_BREAKS_WARNING: Final = (
    "The Word file does not record where all of its pages begin, so its page numbers may differ from the printed "
    "ones. For those, save it again in Word, or submit it without routing."
)

_OFFICE_READERS: Final = {"docx": read_checked_word, "xlsx": read_checked_workbook, "pptx": read_checked_slides}
_TEXT_SUFFIXES: Final = {
    "text": {".txt", ".text", ".log"},
    "markdown": {".md", ".markdown"},
    "csv": {".csv", ".tsv"},
    "html": {".html", ".htm", ".xhtml"},
}
"""Under another extension, such as .xml or .xls, the provider may read the same text as another format."""
_EXTENSION: Final = re.compile(r"\.[a-z][a-z0-9]{1,7}")
"""The end of a name such as "Report v1.2" is none."""
_CAVEAT_REASONS: Final = {
    Caveat.GUESSED_ENCODING: PageReason.GARBLED,
    Caveat.UNKNOWN_NUMBER_FORMAT: PageReason.NUMBER_FORMAT,
    Caveat.UNSIGNED_NUMBER: PageReason.NUMBER_FORMAT,
    Caveat.UNAPPLIED_FORMAT: PageReason.NUMBER_FORMAT,
    Caveat.UNREAD_ADDRESS: PageReason.OMITTED_CONTENT,
    Caveat.SYMBOL_FONT: PageReason.GARBLED,
    Caveat.HIDDEN_TEXT: PageReason.OMITTED_CONTENT,
    Caveat.COVERED_TEXT: PageReason.LAYOUT,
    Caveat.UNCERTAIN_LAYOUT: PageReason.LAYOUT,
    Caveat.UNCERTAIN_COLUMNS: PageReason.TABLE,
}
_UNDECODED: Final = re.compile("[\ufffd\ue000-\uf8ff]")
"""The replacement character, and the private ones, which mean something only in their font."""


def classify_file(
    content: BinaryIO, filename: str, *, with_text: bool = True, charset: str | None = None, encoding: str | None = None
) -> ClassifiedPages:
    """Classify a text, Markdown, CSV, HTML, DOCX, XLSX or PPTX file. Any other type has the reason `not_pdf`.

    Raises:
        DocumentRefused: the file is damaged, or exceeds a limit.
    """
    kind = file_kind(content, filename)
    if not _is_routed(content, filename, kind):
        return ClassifiedPages(file_reason=PageReason.NOT_PDF)
    try:
        with collect_caveats() as caveats, assume_encoding(encoding):
            pages = _read_checked(content, filename, kind, charset)
    except NeedsProvider as finding:
        return ClassifiedPages(file_reason=finding.reason)
    warnings = []
    if Caveat.LIKELY_ENCODING in caveats:  # The provider would have to guess too.
        warnings.append(caveats.pop(Caveat.LIKELY_ENCODING))
    if caveats:
        return ClassifiedPages(file_reason=_CAVEAT_REASONS.get(next(iter(caveats)), PageReason.UNKNOWN_CONTENT))
    if any(_UNDECODED.search(page.text) for page in pages):
        return ClassifiedPages(file_reason=PageReason.GARBLED)
    if any(map(_is_unread, pages)) or not any(page.text.strip() for page in pages):
        return ClassifiedPages(file_reason=PageReason.UNREADABLE)
    classes = tuple(
        PageClass(page.page_number, PageReason.PLAIN_TEXT if page.text.strip() else PageReason.BLANK) for page in pages
    )
    if kind == "docx" and _lacks_breaks(content, filename, pages):
        warnings.append(NO_BREAKS_WARNING)
    return ClassifiedPages(classes, tuple(pages) if with_text else (), PageReason.PLAIN_TEXT, tuple(warnings))


def _is_unread(page: ParsedPage) -> bool:
    return not page.success or PICTURE_SLIDE_WARNING in (page.warnings or ())


def _lacks_breaks(content: BinaryIO, filename: str, pages: list[ParsedPage]) -> bool:
    """Whether a Word file has a page that is far too long, or has more pages than these by its count or its length."""
    if any(len(page.text) > MAX_WORD_PAGE_CHARACTERS for page in pages):
        return True
    stated = _stated_pages(content)
    if stated > len(pages):
        return True
    # Programs that lay out no pages leave the count of their template, which is 1.
    if stated == len(pages) > 1:
        return False
    return count_pages(content, filename).pages - len(pages) >= MIN_MISSING_PAGES


def _stated_pages(content: BinaryIO) -> float:
    package = load_package(content, "docx")
    properties = map(package.read_optional, package.related("", "extended-properties", "extendedProperties"))
    counts = (child(root, "Pages") for root in properties)
    return max((parse_number(count.text, 0) for count in counts if count is not None), default=0)


def _is_routed(content: BinaryIO, filename: str, kind: FileKind) -> bool:
    if kind not in _TEXT_SUFFIXES:
        return kind in _OFFICE_READERS
    if not _name_fits_kind(content, filename, kind) and not _is_uploaded_as_plain_text(content, filename):
        return False
    return text_kind(content, filename, kind) in {kind, "markdown"}


def _name_fits_kind(content: BinaryIO, filename: str, kind: FileKind) -> bool:
    """Whether a text has a usual extension of its kind, or gets one because it has none."""
    suffix = file_suffix(filename)
    if _EXTENSION.fullmatch(suffix):
        return suffix in _TEXT_SUFFIXES[kind]
    content.seek(0)
    is_xml = kind == "text" and b"<?xml" in content.read(len(b"\xef\xbb\xbf<?xml"))
    return not is_xml


def _is_uploaded_as_plain_text(content: BinaryIO, filename: str) -> bool:
    """Whether a file is plain text that the provider would get as ``.txt``, such as source code."""
    if has_document_extension(filename) or encodes_document(content, filename):
        return False
    return detect_extension(content) == "txt"


def _read_checked(content: BinaryIO, filename: str, kind: FileKind, charset: str | None) -> list[ParsedPage]:
    if kind == "html":
        return read_checked_html(content, charset)
    if kind in _TEXT_SUFFIXES:
        return read_checked_text(content, filename, kind, charset)
    with translated_errors():
        package = load_package(content, kind)
        check_expansion(package, kind)
        check_package_links(package)
        return _OFFICE_READERS[kind](package, package.main_part())
