"""ZIP archives of XML parts, which Office Open XML, OpenDocument and EPUB files all are."""

from __future__ import annotations

import lzma
import struct
import zipfile
import zlib
from typing import Final
from xml.etree import ElementTree

from llamaparse.simulator.formats.pages import Unreadable

MAX_PART_BYTES: Final = 64 * 1024 * 1024
"""A part that unpacks to more is refused: a small archive must not fill the memory."""
MAX_COLUMNS: Final = 16_384
DAMAGED: Final = (
    *(zipfile.BadZipFile, zipfile.LargeZipFile, zlib.error, lzma.LZMAError, struct.error, EOFError, OSError),
    *(ElementTree.ParseError, KeyError, ValueError),
    *(NotImplementedError, RuntimeError),  # an unknown compression, an encrypted member
)
"""Everything that `zipfile` and the XML parser raise over a damaged or hostile archive."""


def part_bytes(archive: zipfile.ZipFile, name: str) -> bytes:
    """Raises: Unreadable: the part is too large."""
    with archive.open(name) as member:
        raw = member.read(MAX_PART_BYTES + 1)
    if len(raw) > MAX_PART_BYTES:
        raise Unreadable("DOCUMENT_TOO_LARGE")
    return raw


def part(archive: zipfile.ZipFile, name: str) -> ElementTree.Element:
    """Raises: Unreadable: the part is too large, or has a document type declaration."""
    raw = part_bytes(archive, name)
    if b"<!DOCTYPE" in raw:  # office programs never write one, and without one no entity can be declared or expanded
        raise Unreadable("UNSUPPORTED_FILE_TYPE")
    return ElementTree.fromstring(raw)  # noqa: S314 - what makes untrusted XML dangerous was refused above
