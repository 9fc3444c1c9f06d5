"""Count the pages that a document is priced for, before it is sent.

PDFs and images are counted. Other types are estimated from their content, or from their size if they are unreadable;
see ``docs/spending.md``. A damaged document raises nothing here: the provider or the local parser reports the
problem.
"""

import struct
from dataclasses import replace
from typing import BinaryIO, Final
from xml.parsers import expat

from domain.errors import DocumentRefused
from domain.job.document_extensions import has_document_extension
from domain.job.documents import ENCODED_TEXT, PageCount
from parsegate_local.estimates.html import estimate_epub, estimate_html
from parsegate_local.estimates.old_office import estimate_old_office
from parsegate_local.estimates.ooxml import estimate_ooxml
from parsegate_local.estimates.opendocument import estimate_flat_opendocument, estimate_opendocument
from parsegate_local.estimates.other_archives import estimate_other_archive
from parsegate_local.estimates.package import StreamedPackage
from parsegate_local.estimates.rtf import estimate_rtf
from parsegate_local.estimates.text import estimate_delimited, estimate_text
from parsegate_local.estimates.upper_bounds import SPREADSHEET_SUFFIXES, estimate_unreadable
from parsegate_local.file_types.archives import ARCHIVE_ERRORS
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_extension import detect_extension
from parsegate_local.file_types.file_kind import HEAD_BYTES, FileKind, file_kind, file_size, file_suffix, reject_media
from parsegate_local.file_types.lfs_pointers import reject_lfs_pointer
from parsegate_local.file_types.text_kind import is_html_export, is_word_xml
from parsegate_local.pdf.document import count_pdf_pages

MAX_FRAMES: Final = 20_000
TEXT_SAMPLE_BYTES: Final = 8 * 1024 * 1024
MARKUP_SAMPLE_BYTES: Final = 128 * 1024 * 1024
"""Longer files are extrapolated from their start, which in HTML, Markdown or RTF may be one large image."""

_READ_ERRORS: Final = (
    *(DocumentRefused, expat.ExpatError, *ARCHIVE_ERRORS),
    # The readers also raise these for damaged input.
    *(ArithmeticError, AssertionError, AttributeError, LookupError, OSError, TypeError, ValueError),
)


def count_pages(content: BinaryIO, filename: str) -> PageCount:
    """Count or estimate a document's pages. Call this only in the sandboxed child process.

    Args:
        content: seekable and binary. It is left open at an arbitrary position.
        filename: its suffix decides the type if the content is ambiguous.

    Raises:
        RequestRejected: the file is audio, video or a pointer of Git LFS.
    """
    reject_media(content, filename)
    reject_lfs_pointer(content)
    try:
        count = _count(content, filename, file_kind(content, filename))
    except _READ_ERRORS:
        count = None
    if count is None:
        return estimate_unreadable(content, filename)
    return replace(count, kind=ENCODED_TEXT) if detect_encoded_text(content, filename) else count


def _count(content: BinaryIO, filename: str, kind: FileKind) -> PageCount | None:
    match kind:
        case "pdf":
            return PageCount(max(1, count_pdf_pages(content)), guessed=False, kind="pdf")
        case "image" | "tiff":
            return PageCount(_count_frames(content) if kind == "tiff" else 1, guessed=False, kind="image")
        case "old_office":
            return estimate_old_office(content)
    content.seek(0)
    head = content.read(HEAD_BYTES)
    if head.startswith(b"PK\x03\x04"):
        return _estimate_archive(content, filename)
    if b"<office:document " in head or b"<office:document\n" in head:
        return estimate_flat_opendocument(content)
    is_text = kind not in {"unknown", "empty"} or head.startswith(b"{\\rtf")
    # Exported files often contain control characters that make text look binary.
    is_named_text = head and file_suffix(filename) in {".csv", ".tsv", ".txt"}
    return _estimate_text_format(content, filename, kind, head) if is_text or is_named_text else None


def _estimate_archive(content: BinaryIO, filename: str) -> PageCount:
    with StreamedPackage(content) as package:
        if "content.xml" in package:
            return estimate_opendocument(package)
        if "meta-inf/container.xml" in package or file_suffix(filename) == ".epub":
            return estimate_epub(package)
        return estimate_ooxml(package) or estimate_other_archive(package, filename)


def _estimate_text_format(content: BinaryIO, filename: str, kind: FileKind, head: bytes) -> PageCount:
    is_rtf = head.startswith(b"{\\rtf")
    is_spreadsheet = file_suffix(filename) in SPREADSHEET_SUFFIXES and not detect_encoded_text(content, filename)
    content.seek(0)
    raw = content.read(MARKUP_SAMPLE_BYTES if is_rtf or kind in {"html", "markdown"} else TEXT_SAMPLE_BYTES)
    scale = file_size(content) / len(raw)
    if is_rtf:
        return estimate_rtf(raw, scale=scale)
    if kind == "html" or (
        is_spreadsheet and head.lstrip(b"\xef\xbb\xbf \r\n").lower().startswith((b"<table", b"<meta"))
    ):
        return estimate_html(raw, scale=scale, as_spreadsheet=is_spreadsheet)
    if is_spreadsheet:
        return estimate_delimited(raw, scale=scale)
    return estimate_text(raw, counts_base64=not _has_inline_pictures(content, filename), scale=scale)


def _has_inline_pictures(content: BinaryIO, filename: str) -> bool:
    """Whether the provider is assumed to draw a text's Base64 as pictures. In any other text, it is billed.

    No live bill has shown that it draws those of Markdown, so they are priced as text, which is the higher figure.
    """
    is_markup = is_word_xml(content) or is_html_export(content, filename)
    return is_markup and not _is_billed_as_source(content, filename)


def _is_billed_as_source(content: BinaryIO, filename: str) -> bool:
    """Whether the provider would get a text as ``.txt`` or as mail. It decodes neither, so every character counts."""
    if has_document_extension(filename):
        return file_suffix(filename) in {".txt", ".eml", ".msg"}
    return detect_extension(content) == "txt"


def _count_frames(content: BinaryIO) -> int:
    """Count a TIFF's frames by walking its chain of directories.

    Raises:
        struct.error: the chain points outside the file.
        DocumentRefused: the chain loops or is longer than `MAX_FRAMES`.
    """
    content.seek(0)
    head = content.read(16)
    byte_order = "<" if head.startswith(b"II") else ">"
    is_bigtiff = struct.unpack_from(byte_order + "H", head, 2)[0] == 43
    count_format, entry_bytes, offset_format = ("Q", 20, "Q") if is_bigtiff else ("H", 12, "L")
    (offset,) = struct.unpack_from(byte_order + offset_format, head, 8 if is_bigtiff else 4)
    seen: set[int] = set()
    while offset:
        if offset in seen or len(seen) >= MAX_FRAMES:
            raise DocumentRefused("The TIFF is damaged: its page list contains a loop.", reason="UNSUPPORTED_FILE_TYPE")
        seen.add(offset)
        entries = _unpack_at(content, offset, byte_order + count_format)
        offset = _unpack_at(
            content,
            offset + struct.calcsize(byte_order + count_format) + entries * entry_bytes,
            byte_order + offset_format,
        )
    return max(1, len(seen))


def _unpack_at(content: BinaryIO, offset: int, layout: str) -> int:
    if offset >= file_size(content):
        raise struct.error("offset is past the end of the file")
    content.seek(offset)
    return int(struct.unpack(layout, content.read(struct.calcsize(layout)))[0])
