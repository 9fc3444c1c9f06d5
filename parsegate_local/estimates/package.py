"""Streaming access to the parts of a zip-based document, with a limit on how much is unpacked."""

from __future__ import annotations

import posixpath
import zipfile
from collections.abc import Iterator, Mapping
from typing import IO, Final
from urllib.parse import unquote
from xml.parsers import expat

from domain.errors import DocumentRefused

MAX_UNPACKED_BYTES: Final = 128 * 1024 * 1024
CHUNK_BYTES: Final = 1024 * 1024

Attributes = Mapping[str, str]


class XmlReader:
    """Receives the events of `read_xml`. Element and attribute names come without their namespace prefix."""

    def start(self, name: str, attributes: Attributes) -> None:
        """An element begins."""

    def end(self, name: str) -> None:
        """An element ends."""

    def text(self, text: str) -> None:
        """Character data."""


def read_xml(source: IO[bytes], reader: XmlReader) -> None:
    """Stream a document to `reader`; no tree is built.

    Raises:
        DocumentRefused: it declares entities, which could expand without end.
        expat.ExpatError: it is malformed.
    """

    def start(name: str, attributes: Attributes) -> None:
        reader.start(name.rpartition(":")[2], {key.rpartition(":")[2]: value for key, value in attributes.items()})

    def reject_entities(*_: object) -> None:
        raise DocumentRefused("The file declares XML entities, which are not allowed.", reason="UNSUPPORTED_FILE_TYPE")

    parser = expat.ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler = start
    parser.EndElementHandler = lambda name: reader.end(name.rpartition(":")[2])
    parser.CharacterDataHandler = reader.text
    parser.EntityDeclHandler = reject_entities
    while chunk := source.read(CHUNK_BYTES):
        parser.Parse(chunk)
    parser.Parse(b"", True)


class _Elements(XmlReader):
    def __init__(self, element: str) -> None:
        self.found: list[dict[str, str]] = []
        self._wanted, self._inside = element, False

    def start(self, name: str, attributes: Attributes) -> None:
        self._inside = name == self._wanted
        if self._inside:
            self.found.append({**attributes, "": ""})

    def end(self, name: str) -> None:
        self._inside = False

    def text(self, text: str) -> None:
        if self._inside:
            self.found[-1][""] += text


class Package:
    """The parts of an open archive, by their names in lower case."""

    def __init__(self, archive: zipfile.ZipFile) -> None:
        self._archive = archive
        self._entries = {entry.filename.replace("\\", "/").lstrip("/").lower(): entry for entry in archive.infolist()}
        self.bytes_left = MAX_UNPACKED_BYTES

    def __contains__(self, name: object) -> bool:
        return name in self._entries

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def size(self, name: str) -> int:
        """A part's unpacked size; `zipfile` never unpacks more than this."""
        return self._entries[name].file_size

    def open(self, name: str) -> IO[bytes]:
        """Open a part.

        Raises:
            KeyError: the part does not exist.
            DocumentRefused: the parts opened so far exceed the limit, or the compression method is unusual.
        """
        entry = self._entries[name]
        self.bytes_left -= entry.file_size
        # `zipfile` unpacks the other methods without a limit on the output.
        if self.bytes_left < 0 or entry.compress_type not in {zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED}:
            raise DocumentRefused(
                "The unpacked file is too large. Split it or convert it to PDF.", reason="DOCUMENT_TOO_LARGE"
            )
        return self._archive.open(entry)

    def read_xml(self, name: str, reader: XmlReader) -> None:
        """Stream a part to `reader`; a missing part has no events."""
        if name in self:
            with self.open(name) as part:
                read_xml(part, reader)

    def elements(self, name: str, element: str) -> list[dict[str, str]]:
        """Return the attributes of each matching element in a small part, with its text under the key ``""``."""
        reader = _Elements(element)
        self.read_xml(name, reader)
        return reader.found


def resolve(part: str, target: str) -> str:
    """The name of the part that a link in `part` refers to."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(part), unquote(target))).lstrip("/").lower()
