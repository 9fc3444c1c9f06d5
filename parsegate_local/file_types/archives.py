"""The one reader of zip-based documents, and the one XML parser: both are guarded against bombs.

The checks rely on the archive's directory, never the file name, and run before any library reads the file.
"""

import os
import re
import struct
import zipfile
import zlib
from collections.abc import Iterator
from typing import IO, BinaryIO, Final, Self
from xml.parsers import expat

from domain.errors import DocumentRefused

MAX_ENTRIES: Final = 10_000
MAX_DIRECTORY_BYTES: Final = 2 * 1024 * 1024
"""`zipfile` loads the whole directory into memory, regardless of the declared entry count."""
MAX_UNPACKED_BYTES: Final = 256 * 1024 * 1024
MAX_XML_BYTES: Final = 64 * 1024 * 1024
"""Per XML part. The parsed tree takes several times as much memory."""
MAX_RATIO: Final = 250
"""The maximum compression ratio of a part larger than `RATIO_EXEMPT_BYTES`. Word and Excel reach 20 to 60."""
RATIO_EXEMPT_BYTES: Final = 1024 * 1024

ARCHIVE_ERRORS: Final = (zipfile.BadZipFile, zlib.error, struct.error, EOFError, NotImplementedError, RuntimeError)
"""Raised by `zipfile` for a damaged archive, an unknown compression method or an encrypted part."""

_END_RECORD: Final = b"PK\x05\x06"
_END_RECORD_BYTES: Final = 22
_ZIP64_LOCATOR: Final = b"PK\x06\x07"
_ZIP64_LOCATOR_BYTES: Final = 20
_ZIP64_END_RECORD: Final = struct.Struct("<4s28xQQ8x")
"""Its signature, the number of entries and the size of the directory."""
_MAX_COMMENT_BYTES: Final = 65_535
_CHUNK_BYTES: Final = 64 * 1024
_DOCTYPE: Final = re.compile(rb"<\0?!\0?D\0?O\0?C\0?T\0?Y\0?P\0?E")
"""Also matches UTF-16 in either byte order."""
_ENTITY: Final = re.compile(rb"<\0?!\0?E\0?N\0?T\0?I\0?T\0?Y")
_DOCTYPE_SPAN: Final = 20


class Archive:
    """A zip archive that unpacks at most `MAX_UNPACKED_BYTES`. Closing it leaves `content` open.

    Part names use forward slashes and have no leading one. Lookups ignore case, and iteration yields lower case.

    Raises:
        DocumentRefused: the file is not an archive, is damaged, or has an oversized directory.
    """

    def __init__(self, content: BinaryIO) -> None:
        _check_directory_size(content)
        content.seek(0)
        try:
            self._zip = zipfile.ZipFile(content)
        except (*ARCHIVE_ERRORS, ValueError) as error:
            raise broken_archive_error() from error
        self._entries = {entry.filename.replace("\\", "/").lstrip("/"): entry for entry in self._zip.infolist()}
        self._by_lower_case = {name.lower(): entry for name, entry in self._entries.items()}
        self.bytes_left = MAX_UNPACKED_BYTES

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._zip.close()

    def __contains__(self, name: str) -> bool:
        return name.lower() in self._by_lower_case

    def __iter__(self) -> Iterator[str]:
        return iter(self._by_lower_case)

    @property
    def names(self) -> list[str]:
        """The names of the parts, in their original case."""
        return list(self._entries)

    def size(self, name: str) -> int:
        """A part's unpacked size; `zipfile` never returns more than this."""
        return self._entry(name).file_size

    def open(self, name: str) -> IO[bytes]:
        """Open a part. Always read it with a size: an unbounded read trusts the stream instead of the directory.

        Raises:
            KeyError: the part does not exist.
            DocumentRefused: the parts opened so far exceed the limit, or the compression method is unusual.
        """
        entry = self._entry(name)
        _check_entry(entry)
        self.bytes_left -= entry.file_size
        if self.bytes_left < 0:
            raise _too_large_error()
        return self._zip.open(entry)

    def check_safe_to_load(self, *, allow_doctype: bool = False, allow_any_ratio: bool = False) -> None:
        """Reject an archive that must not be loaded into memory whole. Streaming single parts needs no such check.

        Args:
            allow_doctype: accept a DOCTYPE that declares no entities, as EPUB and OpenDocument files have.
            allow_any_ratio: accept parts that are compressed by more than `MAX_RATIO`.

        Raises:
            DocumentRefused: DOCUMENT_TOO_LARGE or UNSUPPORTED_FILE_TYPE.
        """
        total = 0
        for entry in self._zip.infolist():
            _check_entry(entry)
            total += entry.file_size
            is_large_xml = _is_xml(entry.filename) and entry.file_size > MAX_XML_BYTES
            if total > self.bytes_left or is_large_xml or (_exceeds_ratio(entry) and not allow_any_ratio):
                raise _too_large_error()
        for entry in self._zip.infolist():
            if _is_xml(entry.filename):
                _reject_declaration(self._zip, entry, _ENTITY if allow_doctype else _DOCTYPE)

    def _entry(self, name: str) -> zipfile.ZipInfo:
        return self._entries.get(name) or self._by_lower_case[name.lower()]


def xml_parser() -> expat.XMLParserType:
    """Return a parser that raises `DocumentRefused` at an entity declaration, whatever the part is called."""

    def reject_entities(*_: object) -> None:
        raise DocumentRefused("The file declares XML entities, which are not allowed.", reason="UNSUPPORTED_FILE_TYPE")

    parser = expat.ParserCreate()
    parser.buffer_text = True
    parser.EntityDeclHandler = reject_entities
    return parser


def too_deep_error(max_depth: int) -> DocumentRefused:
    """Return the error for markup with more levels than `max_depth`."""
    return DocumentRefused(
        f"The document is nested too deeply for the local parser, whose limit is {max_depth:,} levels. "
        "Simplify it or convert it to PDF.",
        reason="DOCUMENT_TOO_LARGE",
    )


def _check_entry(entry: zipfile.ZipInfo) -> None:
    # `zipfile` unpacks the other methods without a limit on the output.
    if entry.compress_type not in {zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED} or entry.header_offset < 0:
        raise broken_archive_error()


def _exceeds_ratio(entry: zipfile.ZipInfo) -> bool:
    return entry.file_size > max(RATIO_EXEMPT_BYTES, MAX_RATIO * entry.compress_size)


def _check_directory_size(content: BinaryIO) -> None:
    """Check the end record that `zipfile` would use."""
    size = content.seek(0, os.SEEK_END)
    start = max(0, size - _END_RECORD_BYTES - _MAX_COMMENT_BYTES - _ZIP64_LOCATOR_BYTES)
    content.seek(start)
    tail = content.read(size - start)
    end = len(tail) - _END_RECORD_BYTES
    if end < 0 or tail[end : end + 4] != _END_RECORD or tail[-2:] != b"\0\0":
        end = tail.rfind(_END_RECORD)
    if end < 0 or end + _END_RECORD_BYTES > len(tail):
        raise broken_archive_error()
    entries, directory_bytes = struct.unpack_from("<HI", tail, end + 10)
    if tail[max(0, end - _ZIP64_LOCATOR_BYTES) : end].startswith(_ZIP64_LOCATOR):
        entries, directory_bytes = _zip64_directory_size(content, start + end - _ZIP64_LOCATOR_BYTES)
    if entries > MAX_ENTRIES or directory_bytes > MAX_DIRECTORY_BYTES:
        raise DocumentRefused(
            f"The Office file exceeds the local parser's limit of {MAX_ENTRIES:,} parts. Convert it to PDF.",
            reason="DOCUMENT_TOO_LARGE",
        )


def _zip64_directory_size(content: BinaryIO, locator: int) -> tuple[int, int]:
    """Return the entries and bytes of a Zip64 directory.

    Depending on its version, `zipfile` reads the record before the locator or the one it points to. They must be one.
    """
    position = locator - _ZIP64_END_RECORD.size
    content.seek(max(0, position))
    record = content.read(_ZIP64_END_RECORD.size + _ZIP64_LOCATOR_BYTES)
    if position < 0 or int.from_bytes(record[-12:-4], "little") != position:
        raise broken_archive_error()
    signature, entries, directory_bytes = _ZIP64_END_RECORD.unpack_from(record)
    if signature != b"PK\x06\x06":
        raise broken_archive_error()
    return entries, directory_bytes


def _reject_declaration(archive: zipfile.ZipFile, entry: zipfile.ZipInfo, declaration: re.Pattern[bytes]) -> None:
    """Reject a part with this declaration. Without it, there are no entities to expand or fetch."""
    try:
        with archive.open(entry) as part:
            window = b""
            while chunk := part.read(_CHUNK_BYTES):
                window = window[-_DOCTYPE_SPAN:] + chunk
                if declaration.search(window):
                    raise DocumentRefused(
                        f"The Office file's part {entry.filename[:80]!r} declares XML entities, which are not allowed.",
                        reason="UNSUPPORTED_FILE_TYPE",
                    )
    except ARCHIVE_ERRORS as error:
        raise broken_archive_error() from error


def _is_xml(name: str) -> bool:
    return name.lower().endswith((".xml", ".rels", ".vml"))


def _too_large_error() -> DocumentRefused:
    return DocumentRefused(
        "The unpacked Office file is too large for the local parser. Split it or convert it to PDF.",
        reason="DOCUMENT_TOO_LARGE",
    )


def broken_archive_error() -> DocumentRefused:
    """Return the error for an unreadable Office file."""
    return DocumentRefused(
        "The Office file is damaged and cannot be opened. Repair it or save it again.", reason="UNSUPPORTED_FILE_TYPE"
    )
