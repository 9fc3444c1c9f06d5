"""Streams the XML parts of a zip-based document, without building trees."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from typing import IO, Final
from urllib.parse import unquote

from parsegate_local.archives import Archive, too_deep_error, xml_parser

CHUNK_BYTES: Final = 1024 * 1024
MAX_DEPTH: Final = 10_000
"""A deeper document is estimated from its size."""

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
        DocumentRefused: it declares entities, which could expand without end, or exceeds `MAX_DEPTH`.
        expat.ExpatError: it is malformed.
    """
    depth = 0

    def start(name: str, attributes: Attributes) -> None:
        nonlocal depth
        depth += 1
        if depth > MAX_DEPTH:
            raise too_deep_error(MAX_DEPTH)
        reader.start(name.rpartition(":")[2], {key.rpartition(":")[2]: value for key, value in attributes.items()})

    def end(name: str) -> None:
        nonlocal depth
        depth -= 1
        reader.end(name.rpartition(":")[2])

    parser = xml_parser()
    parser.StartElementHandler = start
    parser.EndElementHandler = end
    parser.CharacterDataHandler = reader.text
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


class StreamedPackage(Archive):
    """An archive whose XML parts are read as streams."""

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
