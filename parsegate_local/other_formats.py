"""Chooses the reader for a file that is neither a PDF nor an image."""

from typing import BinaryIO, Literal

from domain.errors import DocumentRefused
from domain.job.document_extensions import UNPACK_ARCHIVE, has_archive_extension, has_office_extension
from domain.job.documents import ParsedDocument, ParsedPage
from domain.result.page_warnings import summarize
from parsegate_local.caveats import Caveat, collect_caveats, note_caveat
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_kind import FileKind
from parsegate_local.file_types.non_documents import has_private_key
from parsegate_local.file_types.outlook_items import is_outlook_item
from parsegate_local.file_types.public_keys import detect_public_key
from parsegate_local.file_types.text_kind import TextKind, text_kind
from parsegate_local.office.reader import PageSelector, read_office
from parsegate_local.office.sheets.xml_workbook import read_xml_workbook
from parsegate_local.outlook.reader import read_outlook_item
from parsegate_local.text.encoding import assume_encoding
from parsegate_local.text.mail import read_mail
from parsegate_local.text.reader import read_csv, read_html, read_markdown, read_text


def read_other_format(
    content: BinaryIO,
    filename: str,
    kind: FileKind,
    select_pages: PageSelector,
    charset: str | None = None,
    encoding: str | None = None,
) -> ParsedDocument:
    """Read the selected pages. Raises the same errors as `parse_locally`."""
    with collect_caveats() as caveats, assume_encoding(encoding):
        pages = tuple(_read(content, filename, kind, select_pages, charset))
    return ParsedDocument(pages, warnings=tuple(dict.fromkeys([*caveats.values(), *summarize(pages)])))


def _note_undecoded_source(content: BinaryIO) -> None:
    if has_private_key(content) or detect_public_key(content):
        return  # A key has nothing to decode, and as a PDF it would be uploaded.
    note_caveat(
        Caveat.UNDECODED_SOURCE,
        "The result is the file's source, which was not decoded. For what it encodes, convert the file to PDF.",
    )


def _choose_format(content: BinaryIO, filename: str, kind: FileKind) -> TextKind | Literal["outlook"]:
    """Return the format to read a file as. Note a caveat if that leaves its content encoded."""
    if is_outlook_item(content, filename):
        return "outlook"
    detected = text_kind(content, filename, kind)
    if detected == "mail" or not detect_encoded_text(content, filename):
        return detected
    _note_undecoded_source(content)
    return "text" if detected == "unknown" else detected  # A print job begins with control characters.


def _read_office_file(content: BinaryIO, filename: str, kind: TextKind, select_pages: PageSelector) -> list[ParsedPage]:
    # It is tried under any name, because an e-book or an OpenDocument file is a ZIP archive too.
    try:
        return read_office(content, kind, select_pages, is_named_office=has_office_extension(filename))
    except DocumentRefused as error:
        if error.reason == "UNSUPPORTED_FILE_TYPE" and kind == "unknown" and has_archive_extension(filename):
            raise DocumentRefused(UNPACK_ARCHIVE, reason=error.reason) from error
        raise


def _read(
    content: BinaryIO, filename: str, kind: FileKind, select_pages: PageSelector, charset: str | None
) -> list[ParsedPage]:
    match _choose_format(content, filename, kind):
        case "mail":
            pages = read_mail(content, filename)
        case "outlook":
            pages = read_outlook_item(content)
        case "xml_workbook":
            pages = read_xml_workbook(content)
        case "docx" | "xlsx" | "pptx" | "old_office" | "flat_office" | "rtf" | "unknown" as detected:
            return _read_office_file(content, filename, detected, select_pages)
        case "html":
            pages = read_html(content, charset)
        case "csv":
            pages = read_csv(content, filename, charset)
        case "markdown":
            pages = read_markdown(content, charset)
        case "text":
            pages = read_text(content, filename, charset)
        case _:
            raise DocumentRefused("The file is empty.", reason="NO_DATA_FOUND_IN_FILE")
    return [pages[number - 1] for number in select_pages(len(pages))]
