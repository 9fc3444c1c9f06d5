"""Choose the reader for an Office, OpenDocument, RTF or EPUB file, and translate its errors.

A text document is one page, because it has no pages until it is laid out. Each sheet or slide is one page. Hidden
sheets and slides are skipped, as the provider does by default.
"""

import io
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import BinaryIO, Final
from xml.parsers.expat import ExpatError

import olefile
from anydoc import (
    ConvertError,
    EncryptedError,
    Format,
    ResourceLimitError,
    UnsupportedError,
    format_from_bytes,
    to_document,
)

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.file_types.archives import (
    ARCHIVE_ERRORS,
    MAX_UNPACKED_BYTES,
    Archive,
    broken_archive_error,
    too_deep_error,
)
from parsegate_local.file_types.file_kind import file_size
from parsegate_local.file_types.text_kind import TextKind
from parsegate_local.office.binary.early_versions import (
    SIGNATURE_BYTES,
    reject_early_file,
    reject_early_slides,
    reject_early_word,
)
from parsegate_local.office.binary.formats import repair_xlsb_formats
from parsegate_local.office.binary.pictures import has_large_picture
from parsegate_local.office.binary.prepare import prepare_old_format
from parsegate_local.office.binary.slide_reader import read_ppt
from parsegate_local.office.binary.word_reader import read_doc
from parsegate_local.office.binary.workbook import check_xlsb
from parsegate_local.office.epub import read_epub
from parsegate_local.office.expansion import check_expansion
from parsegate_local.office.flat.reader import load_flat_package
from parsegate_local.office.markdown import render_page
from parsegate_local.office.opendocument.document import mark_sheets, read_odp, read_odt
from parsegate_local.office.package import MAX_DEPTH, Package, descendants, relationships_xml
from parsegate_local.office.pictures import with_picture_warning
from parsegate_local.office.rtf.reader import read_rtf
from parsegate_local.office.sheets.workbook import read_sheets, sheet_page, sheets_in, visible_sheets
from parsegate_local.office.slides.presentation import read_slides, visible_slides
from parsegate_local.office.unread import note_private_characters
from parsegate_local.office.word.document import read_word
from parsegate_local.text.reader import read_all

_UNSUPPORTED: Final = "UNSUPPORTED_FILE_TYPE"
_READ_ERRORS: Final = (ConvertError, ExpatError, LookupError, StopIteration, ValueError, *ARCHIVE_ERRORS)
"""Raised for missing or malformed parts."""
_MAIN_PARTS: Final = {"docx": "word/document.xml", "xlsx": "xl/workbook.xml", "pptx": "ppt/presentation.xml"}
_ENCRYPTED_STREAM: Final = "EncryptedPackage".encode("utf-16-le")
_MANIFEST: Final = "META-INF/manifest.xml"
_PACKAGE_MARKERS: Final = frozenset({"_rels/.rels", "mimetype", "content.xml", "META-INF/container.xml"})

PageSelector = Callable[[int], list[int]]
"""Takes the page count and returns the 1-based page numbers to read."""


def read_office(
    content: BinaryIO, kind: TextKind, select_pages: PageSelector, *, is_named_office: bool
) -> list[ParsedPage]:
    """Read a document whose kind is an Office format, RTF or unknown. Its content decides the format.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE (another type, too old, damaged or encrypted) or DOCUMENT_TOO_LARGE.
    """
    content.seek(0)
    head = content.read(SIGNATURE_BYTES)
    with translated_errors():
        if kind == "flat_office":
            package = load_flat_package(read_all(content))
            return _read_package(package, detect_format(package, "unknown"), select_pages)
        if kind == "rtf":
            pages = [read_rtf(_read_bytes(content))]
        elif kind == "old_office":
            pages = _read_compound_file(_read_bytes(content))
        elif head.startswith(b"PK"):
            package = load_package(content, kind)
            return _read_package(package, detect_format(package, kind), select_pages)
        else:
            reject_early_file(head)
            raise broken_archive_error() if is_named_office else _unsupported_error()
        return list(_select(pages, select_pages).values())


@contextmanager
def translated_errors() -> Iterator[None]:
    """Turn the errors of anydoc, the XML parser and `zipfile` into `DocumentRefused`."""
    try:
        yield
    except UnsupportedError as error:
        raise _unsupported_error() from error
    except EncryptedError as error:
        raise _encrypted_error() from error
    except ResourceLimitError as error:
        if error.limit == "max_xml_depth":
            raise too_deep_error(MAX_DEPTH) from error
        raise _too_large_error() from error
    except _READ_ERRORS as error:
        raise broken_archive_error() from error


def load_package(content: BinaryIO, kind: TextKind, *, allow_any_ratio: bool = False) -> Package:
    """Check a zip-based document and load its parts. Call this inside `translated_errors`."""
    with Archive(content) as archive:
        names = set(archive.names)
        if kind == "unknown" and not names & _PACKAGE_MARKERS:
            raise _unsupported_error()
        allow_doctype = kind == "unknown" and "_rels/.rels" not in names
        archive.check_safe_to_load(allow_doctype=allow_doctype, allow_any_ratio=allow_any_ratio)
        package = Package.unpack(archive)
    if "META-INF/rights.xml" in names or (
        _MANIFEST in names and descendants(package.read(_MANIFEST), "encryption-data")
    ):
        raise _encrypted_error()
    if kind in _MAIN_PARTS and not package.related("", "officeDocument"):
        package.parts["_rels/.rels"] = relationships_xml(officeDocument=_MAIN_PARTS[kind])
    return package


def detect_format(package: Package, kind: TextKind) -> Format:
    """Return the format that a package's content shows. Raises `DocumentRefused` if it shows none."""
    format_name = format_from_bytes(package.pack())
    if format_name is None:
        raise _unsupported_error() if kind == "unknown" else broken_archive_error()
    return format_name


def _read_bytes(content: BinaryIO) -> bytes:
    if file_size(content) > MAX_UNPACKED_BYTES:
        raise _too_large_error()
    content.seek(0)
    return content.read()


def _read_package(package: Package, format_name: Format, select_pages: PageSelector) -> list[ParsedPage]:
    check_expansion(package, format_name)
    pages = _read_pages(package, format_name, select_pages)
    for page in pages:
        note_private_characters(page.text)
    return pages


def _read_pages(package: Package, format_name: Format, select_pages: PageSelector) -> list[ParsedPage]:
    main = package.main_part()
    match format_name:
        case "xlsx" if not main.endswith(".bin"):
            return read_sheets(package, main, _select(visible_sheets(package, main), select_pages))
        case "pptx":
            return read_slides(package, main, _select(visible_slides(package, main), select_pages))
        case "docx":
            pages = [read_word(package, main)]
        case "odt":
            pages = [read_odt(package)]
        case "epub":
            pages = [read_epub(package)]
        case "odp":
            pages = read_odp(package)
        case _:
            if format_name == "ods":
                mark_sheets(package)
            elif format_name == "xlsx":
                repair_xlsb_formats(package, main)
                check_xlsb(package, main)
            pages = _read_whole(package.pack(), format_name)
    return list(_select(pages, select_pages).values())


def _read_compound_file(data: bytes) -> list[ParsedPage]:
    reject_early_slides(data)
    format_name = format_from_bytes(data)
    if format_name is None:
        raise _unknown_container_error(data)
    pages = _read_old_format(data, format_name)
    has_picture = has_large_picture(data, format_name)
    return [with_picture_warning(page, has_large_picture=has_picture) for page in pages]


def _read_old_format(data: bytes, format_name: Format) -> list[ParsedPage]:
    if format_name == "doc":
        reject_early_word(data)
        return [read_doc(data)]
    if format_name == "ppt":
        return [read_ppt(data)]
    return _read_whole(prepare_old_format(data, format_name), format_name)


def _read_whole(data: bytes, format_name: Format) -> list[ParsedPage]:
    """Read a file as it is: one page, or one for each sheet with content."""
    document = to_document(data, format_name)
    if format_name not in {"xlsx", "ods"}:
        return [render_page(1, document.blocks, document.notes)]
    pages = [sheet_page(number, name, rows) for number, (name, rows) in enumerate(sheets_in(document), 1)]
    return pages or [ParsedPage(1)]


def _select[Item](items: Sequence[Item], select_pages: PageSelector) -> dict[int, Item]:
    return {number: items[number - 1] for number in select_pages(len(items))}


def _unknown_container_error(data: bytes) -> DocumentRefused:
    if _ENCRYPTED_STREAM in data:
        return _encrypted_error()
    return _unsupported_error() if _is_intact_compound_file(data) else broken_archive_error()


def _is_intact_compound_file(data: bytes) -> bool:
    try:
        with olefile.OleFileIO(io.BytesIO(data), raise_defects=olefile.DEFECT_INCORRECT) as container:
            for stream in container.listdir():
                container.openstream(stream)
    except (OSError, *_READ_ERRORS):
        return False
    return True


def _unsupported_error() -> DocumentRefused:
    return DocumentRefused(
        "The local parser does not support this file type. Convert the file to PDF.", reason=_UNSUPPORTED
    )


def _encrypted_error() -> DocumentRefused:
    return DocumentRefused("The file is encrypted. Save it without a password or DRM.", reason=_UNSUPPORTED)


def _too_large_error() -> DocumentRefused:
    return DocumentRefused(
        "The document is too large or too deeply nested for the local parser. Split it or convert it to PDF.",
        reason="DOCUMENT_TOO_LARGE",
    )
