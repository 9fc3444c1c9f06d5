"""Detect the extension that a file's content calls for."""

import re
from collections.abc import Mapping
from typing import BinaryIO, Final

import olefile

from domain.errors import DocumentRefused
from parsegate_local.file_types.archives import ARCHIVE_ERRORS, Archive
from parsegate_local.file_types.file_kind import HEAD_BYTES, file_kind

_BY_KIND: Final[Mapping[str, str]] = {
    "pdf": "pdf",
    "tiff": "tiff",
    "html": "html",
    "docx": "docx",
    "xlsx": "xlsx",
    "pptx": "pptx",
}
_IMAGES: Final[Mapping[bytes, str]] = {
    rb"\x89PNG": "png",
    rb"\xff\xd8\xff": "jpg",
    rb"GIF8": "gif",
    rb"RIFF": "webp",
    rb"BM": "bmp",
    rb"....ftyp(?:hei[cx]|m[is]f1)": "heic",
    rb".*<svg": "svg",
}
_OLE_STREAMS: Final[Mapping[str, str]] = {
    "WordDocument": "doc",
    "PowerPoint Document": "ppt",
    "Workbook": "xls",
    "Book": "xls",
    "VisioDocument": "vsd",
    "__properties_version1.0": "msg",
}
_ARCHIVE_PARTS: Final[Mapping[str, str]] = {
    "xl/workbook.bin": "xlsb",
    "visio/document.xml": "vsdx",
    "META-INF/container.xml": "epub",
}
_OPENDOCUMENT: Final[Mapping[bytes, str]] = {b"text": "odt", b"spreadsheet": "ods", b"presentation": "odp"}
_OPENDOCUMENT_TYPE: Final = re.compile(rb"application/vnd\.oasis\.opendocument\.([a-z]+)")
_MIMETYPE_BYTES: Final = 100
_READ_ERRORS: Final = (DocumentRefused, *ARCHIVE_ERRORS, ArithmeticError, LookupError, OSError, TypeError, ValueError)


def detect_extension(content: BinaryIO) -> str | None:
    """Return the extension without its dot, or None if the type is unknown. Call this only in the sandboxed child.

    Plain text is always ``txt``, because that is how it was priced: a CSV file would be billed as a spreadsheet.
    """
    content.seek(0)
    head = content.read(HEAD_BYTES)
    try:
        match kind := file_kind(content, ""):
            case _ if kind in _BY_KIND:
                return _BY_KIND[kind]
            case _ if head.startswith(b"{\\rtf"):
                return "rtf"
            case _ if head.startswith(b"PK\x03\x04"):
                return _archive_extension(content)
            case "image":
                return next((name for magic, name in _IMAGES.items() if re.match(magic, head, re.S | re.I)), None)
            case "old_office":
                return _ole_extension(content)
            case "text":
                return _text_extension(head)
            case _:
                return None
    except _READ_ERRORS:
        return None


def _ole_extension(content: BinaryIO) -> str | None:
    content.seek(0)
    with olefile.OleFileIO(content) as ole:
        return next((name for stream, name in _OLE_STREAMS.items() if ole.exists(stream)), None)


def _archive_extension(content: BinaryIO) -> str | None:
    with Archive(content) as archive:
        names = set(archive.names)
        if "mimetype" in names:
            with archive.open("mimetype") as part:
                if match := _OPENDOCUMENT_TYPE.match(part.read(_MIMETYPE_BYTES)):
                    return _OPENDOCUMENT.get(match[1])
    return next((name for part_name, name in _ARCHIVE_PARTS.items() if part_name in names), None)


def _text_extension(head: bytes) -> str:
    if not head.removeprefix(b"\xef\xbb\xbf").startswith(b"<?xml"):
        return "txt"
    flat_type = _OPENDOCUMENT_TYPE.search(head)
    if flat_type is not None and flat_type[1] in {b"text", b"spreadsheet"}:
        return f"f{_OPENDOCUMENT[flat_type[1]]}"
    return "xml"
