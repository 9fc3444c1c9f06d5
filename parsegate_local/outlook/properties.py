"""Reads the properties of an item, and of its recipients and attachments, from a compound file."""

import struct
from collections import defaultdict
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from enum import IntEnum
from typing import Any, Final
from uuid import UUID

import olefile

from domain.errors import DocumentRefused
from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES
from parsegate_local.outlook.code_pages import string_charsets
from parsegate_local.text.encoding import decode_text
from parsegate_local.writing.clean_text import clean


class Tag(IntEnum):
    """The number of a property."""

    MESSAGE_CLASS = 0x001A
    SUBJECT = 0x0037
    SUBMIT_TIME = 0x0039
    SUBJECT_PREFIX = 0x003D
    AUTHOR_NAME = 0x0042
    START = 0x0060
    END = 0x0061
    AUTHOR_ADDRESS = 0x0065
    INTERNET_HEADERS = 0x007D
    RECIPIENT_TYPE = 0x0C15
    SENDER_NAME = 0x0C1A
    SENDER_ADDRESS = 0x0C1F
    DISPLAY_BCC = 0x0E02
    DISPLAY_CC = 0x0E03
    DISPLAY_TO = 0x0E04
    DELIVERY_TIME = 0x0E06
    NORMALIZED_SUBJECT = 0x0E1D
    IS_RTF_IN_SYNC = 0x0E1F
    TEXT_BODY = 0x1000
    REPORT_TEXT = 0x1001
    RTF_BODY = 0x1009
    HTML_BODY = 0x1013
    NATIVE_BODY = 0x1016
    NAME = 0x3001
    ADDRESS = 0x3003
    ATTACHMENT_DATA = 0x3701
    SHORT_FILENAME = 0x3704
    FILENAME = 0x3707
    MEDIA_TYPE = 0x370E
    SMTP_ADDRESS = 0x39FE
    INTERNET_CODE_PAGE = 0x3FDE
    LOCALE = 0x3FF1
    MESSAGE_CODE_PAGE = 0x3FFD
    SENDER_SMTP_ADDRESS = 0x5D01
    AUTHOR_SMTP_ADDRESS = 0x5D02


_UNICODE: Final = 0x001F
_EIGHT_BIT: Final = 0x001E
_BINARY: Final = 0x0102
_OBJECT: Final = 0x000D
"""The types of the values that have a stream or a storage of their own."""
_FIXED_VALUE: Final = struct.Struct("<2xH4x8s")
_FILE_HEADER_BYTES: Final = 32
_EMBEDDED_HEADER_BYTES: Final = 24
_CHILD_HEADER_BYTES: Final = 8
"""What comes before the values of a fixed size: in a file, in an attached item, and in a recipient or attachment."""
_PROPERTIES: Final = "__properties_version1.0"
_NAME_SETS: Final = ("__nameid_version1.0", "__substg1.0_00020102")
_NAME_ENTRIES: Final = ("__nameid_version1.0", "__substg1.0_00030102")
_NAME_ENTRY: Final = struct.Struct("<IHH")
_FIRST_LISTED_SET: Final = 3
_FIRST_NAMED_TAG: Final = 0x8000
_UUID_BYTES: Final = 16
_EPOCH: Final = datetime(1601, 1, 1, tzinfo=UTC)
_NO_TIME: Final = datetime(4500, 1, 1, tzinfo=UTC)
"""Outlook writes a time in this year or the next for "none"."""
_TICKS_PER_MICROSECOND: Final = 10

type _Path = tuple[str, ...]


class OutlookFile:
    """The streams of a file. None is loaded before it is read, so attachments take no memory."""

    def __init__(self, container: olefile.OleFileIO) -> None:
        self._container = container
        self._names: defaultdict[_Path, set[str]] = defaultdict(set)
        for *folder, name in container.listdir(storages=True):
            self._names[tuple(map(str.lower, folder))].add(name.lower())

    def item(self) -> Properties:
        """Return the item that was saved as this file. Raises `LookupError` if there is none."""
        if _PROPERTIES not in self.names_in(()):
            raise LookupError(_PROPERTIES)
        return Properties(self, (), _FILE_HEADER_BYTES)

    def names_in(self, folder: _Path) -> set[str]:
        """Return the names of a storage's streams and storages, in lower case."""
        return self._names[folder]

    def read(self, path: _Path) -> bytes:
        """Return a stream, or no bytes if it is missing. Raises `DocumentRefused` if it is too large."""
        if path[-1] not in self.names_in(path[:-1]):
            return b""
        if self._container.get_size(list(path)) > MAX_TEXT_BYTES:
            raise _too_large_error()
        return bytes(self._container.openstream(list(path)).read())

    def named_tags(self, property_set: UUID) -> dict[int, int]:
        """Map the fixed number of each property in a set to the tag that it has in this file."""
        sets = self.read(_NAME_SETS)
        tags = {}
        for number, kind, index in _records(_NAME_ENTRY, self.read(_NAME_ENTRIES)):
            set_index, has_text_name = divmod(kind, 2)
            start = (set_index - _FIRST_LISTED_SET) * _UUID_BYTES
            if not has_text_name and start >= 0 and sets.startswith(property_set.bytes_le, start):
                tags[number] = _FIRST_NAMED_TAG + index
        return tags


class Properties:
    """An item, a recipient or an attachment. A missing property is empty, zero or None."""

    def __init__(self, file: OutlookFile, path: _Path, header_bytes: int, outer: Properties | None = None) -> None:
        self.file = file
        self._path = path
        self._fixed: dict[int, bytes] = dict(_records(_FIXED_VALUE, file.read((*path, _PROPERTIES))[header_bytes:]))
        self._charsets: list[str] = string_charsets(
            self.number(Tag.MESSAGE_CODE_PAGE), self.number(Tag.INTERNET_CODE_PAGE), self.number(Tag.LOCALE)
        )
        if outer is not None:
            self._charsets += outer._charsets

    def number(self, tag: int) -> int:
        return int.from_bytes(self._fixed.get(tag, b"")[:4], "little")

    def flag(self, tag: int) -> bool:
        return any(self._fixed.get(tag, b"")[:1])

    def time(self, tag: int) -> datetime | None:
        ticks = int.from_bytes(self._fixed.get(tag, b""), "little")
        elapsed = timedelta(microseconds=ticks // _TICKS_PER_MICROSECOND)
        return _EPOCH + elapsed if ticks and elapsed < _NO_TIME - _EPOCH else None

    def binary(self, tag: int) -> bytes:
        return self.file.read(self._value_path(tag, _BINARY))

    def text(self, tag: int, *stated: str | None) -> str:
        """Return a string. If it is not Unicode, the `stated` charsets are tried before those of the item."""
        if wide := self.file.read(self._value_path(tag, _UNICODE)):
            return wide.decode("utf-16-le", errors="replace").rstrip("\0")
        raw = self.file.read(self._value_path(tag, _EIGHT_BIT)).rstrip(b"\0")
        return decode_text(raw, *stated, *self._charsets)

    def line(self, *tags: int) -> str:
        """Return the first of these strings that is not empty, on one line."""
        lines = (" ".join(clean(self.text(tag)).split()) for tag in tags)
        return next(filter(None, lines), "")

    def recipients(self) -> Iterator[Properties]:
        return self._children("__recip_version1.0_")

    def attachments(self) -> Iterator[Properties]:
        return self._children("__attach_version1.0_")

    def attached_item(self) -> Properties | None:
        """Return the item that an attachment is. The object of another program has no properties, and gives None."""
        path = self._value_path(Tag.ATTACHMENT_DATA, _OBJECT)
        if _PROPERTIES not in self.file.names_in(path):
            return None
        return Properties(self.file, path, _EMBEDDED_HEADER_BYTES, self)

    def _children(self, prefix: str) -> Iterator[Properties]:
        for name in sorted(self.file.names_in(self._path)):
            if name.startswith(prefix):
                yield Properties(self.file, (*self._path, name), _CHILD_HEADER_BYTES, self)

    def _value_path(self, tag: int, value_type: int) -> _Path:
        return (*self._path, f"__substg1.0_{tag:04x}{value_type:04x}")


def _too_large_error() -> DocumentRefused:
    """Return the error for a body, or the source of a signed or attached mail, that is too large."""
    return DocumentRefused(
        f"A part of the e-mail exceeds the local parser's limit of {MAX_TEXT_BYTES:,} bytes. "
        "Save it without its attachments or pictures.",
        reason="DOCUMENT_TOO_LARGE",
    )


def _records(layout: struct.Struct, raw: bytes) -> Iterator[tuple[Any, ...]]:
    """Yield each whole record. Some programs pad a stream."""
    return layout.iter_unpack(raw[: len(raw) - len(raw) % layout.size])
