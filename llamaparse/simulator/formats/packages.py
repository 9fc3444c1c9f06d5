"""Read the XML parts of zip-based formats: Office Open XML, OpenDocument and EPUB."""

from __future__ import annotations

import lzma
import struct
import zipfile
import zlib
from typing import Final
from xml.etree import ElementTree

from llamaparse.simulator.formats.pages import UnreadableDocument

MAX_PART_BYTES: Final = 64 * 1024 * 1024
"""Larger parts are rejected, so that a small archive cannot exhaust memory."""
MAX_COLUMNS: Final = 16_384
ARCHIVE_ERRORS: Final = (
    *(zipfile.BadZipFile, zipfile.LargeZipFile, zlib.error, lzma.LZMAError, struct.error, EOFError, OSError),
    *(ElementTree.ParseError, KeyError, ValueError),
    *(NotImplementedError, RuntimeError),  # an unknown compression, an encrypted member
)
"""Raised by `zipfile` and the XML parser for a damaged or hostile archive."""


def read_part(archive: zipfile.ZipFile, name: str) -> bytes:
    """Read a part. Raises `UnreadableDocument` if it is too large."""
    with archive.open(name) as member:
        raw = member.read(MAX_PART_BYTES + 1)
    if len(raw) > MAX_PART_BYTES:
        raise UnreadableDocument("DOCUMENT_TOO_LARGE")
    return raw


def parse_part(archive: zipfile.ZipFile, name: str) -> ElementTree.Element:
    """Parse an XML part. Raises `UnreadableDocument` if it is too large or has a DOCTYPE."""
    raw = read_part(archive, name)
    if b"<!DOCTYPE" in raw:  # office programs never write one, and without one no entity can be declared or expanded
        raise UnreadableDocument("UNSUPPORTED_FILE_TYPE")
    return ElementTree.fromstring(raw)  # noqa: S314 - entities were ruled out above
