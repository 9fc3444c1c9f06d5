"""How many pages a document is priced for, before anything is sent.

PDFs and pictures are counted. Other types are estimated from their content (`llamaparse.estimates`), and by their size
if they can't be read. ``docs/file-types.md`` has the rules.

A broken document raises nothing here: the provider, or the local parser, reports what is wrong with it.
"""

from __future__ import annotations

import struct
import zipfile
from typing import BinaryIO, Final
from xml.parsers import expat

from domain.errors import DocumentRefused
from domain.job.documents import PageCount
from llamaparse.estimates.html import estimate_epub, estimate_html
from llamaparse.estimates.old_office import estimate_old_office
from llamaparse.estimates.ooxml import estimate_ooxml
from llamaparse.estimates.opendocument import estimate_flat_opendocument, estimate_opendocument
from llamaparse.estimates.other_archives import estimate_other_archive
from llamaparse.estimates.package import Package
from llamaparse.estimates.rtf import estimate_rtf
from llamaparse.estimates.text import estimate_delimited, estimate_text, unmarked_utf16
from llamaparse.estimates.upper_bounds import SPREADSHEET_SUFFIXES, not_counted
from llamaparse.local.archives import ARCHIVE_ERRORS
from llamaparse.local.file_kind import HEAD_BYTES, FileKind, file_kind, refuse_media, size_of, suffix_of
from llamaparse.local.pdf import count_pdf_pages

MAX_FRAMES: Final = 20_000
TEXT_SAMPLE_BYTES: Final = 8 * 1024 * 1024
MARKUP_SAMPLE_BYTES: Final = 128 * 1024 * 1024
"""Longer files are extrapolated from their beginning. That of HTML, Markdown or RTF may be one large picture."""

_UNREADABLE: Final = (
    *(DocumentRefused, expat.ExpatError, *ARCHIVE_ERRORS),
    # What the readers raise for damaged input besides their own errors.
    *(ArithmeticError, AssertionError, AttributeError, LookupError, OSError, TypeError, ValueError),
)


def count_pages(content: BinaryIO, filename: str) -> PageCount:
    """The pages of a document, counted or estimated. Call it in the sandboxed child.

    Args:
        content: seekable, in binary mode; stays open, at an arbitrary position.
        filename: the name it was sent under; its suffix decides where the bytes leave it open.

    Raises:
        OrderRefused: it is audio or video.
    """
    refuse_media(content, filename)
    try:
        count = _count(content, filename, file_kind(content, filename))
    except _UNREADABLE:
        count = None
    return count or not_counted(content, filename)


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
    is_text = kind not in {"unknown", "empty"} or head.startswith(b"{\\rtf") or unmarked_utf16(head)
    # Exports leave stray control characters, which make text look binary.
    is_named_text = head and suffix_of(filename) in {".csv", ".tsv", ".txt"}
    return _estimate_text_format(content, filename, kind, head) if is_text or is_named_text else None


def _estimate_archive(content: BinaryIO, filename: str) -> PageCount:
    with zipfile.ZipFile(content) as archive:
        package = Package(archive)
        if "content.xml" in package:
            return estimate_opendocument(package)
        if "meta-inf/container.xml" in package or suffix_of(filename) == ".epub":
            return estimate_epub(package)
        return estimate_ooxml(package) or estimate_other_archive(package, filename)


def _estimate_text_format(content: BinaryIO, filename: str, kind: FileKind, head: bytes) -> PageCount:
    is_rtf, is_spreadsheet = head.startswith(b"{\\rtf"), suffix_of(filename) in SPREADSHEET_SUFFIXES
    content.seek(0)
    raw = content.read(MARKUP_SAMPLE_BYTES if is_rtf or kind in {"html", "markdown"} else TEXT_SAMPLE_BYTES)
    scale = size_of(content) / len(raw)
    if is_rtf:
        return estimate_rtf(raw, scale=scale)
    if kind == "html" or (
        is_spreadsheet and head.lstrip(b"\xef\xbb\xbf \r\n").lower().startswith((b"<table", b"<meta"))
    ):
        return estimate_html(raw, scale=scale, as_spreadsheet=is_spreadsheet)
    return estimate_delimited(raw, scale=scale) if is_spreadsheet else estimate_text(raw, scale=scale)


def _count_frames(content: BinaryIO) -> int:
    """Frames of a TIFF, by walking its chain of directories; each is looked at once.

    Raises:
        struct.error: the chain leaves the file.
        DocumentRefused: it runs in a circle, or is longer than any document.
    """
    content.seek(0)
    head = content.read(16)
    order = "<" if head.startswith(b"II") else ">"
    big = struct.unpack_from(order + "H", head, 2)[0] == 43
    count_format, entry_bytes, offset_format = ("Q", 20, "Q") if big else ("H", 12, "L")
    (offset,) = struct.unpack_from(order + offset_format, head, 8 if big else 4)
    seen: set[int] = set()
    while offset:
        if offset in seen or len(seen) >= MAX_FRAMES:
            raise DocumentRefused("The TIFF is damaged: its page list contains a loop.", reason="UNSUPPORTED_FILE_TYPE")
        seen.add(offset)
        entries = _unpack_at(content, offset, order + count_format)
        offset = _unpack_at(
            content, offset + struct.calcsize(order + count_format) + entries * entry_bytes, order + offset_format
        )
    return max(1, len(seen))


def _unpack_at(content: BinaryIO, offset: int, layout: str) -> int:
    if offset >= size_of(content):
        raise struct.error("offset is past the end of the file")
    content.seek(offset)
    return int(struct.unpack(layout, content.read(struct.calcsize(layout)))[0])
