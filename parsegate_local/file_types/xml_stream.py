"""Streams an XML document to a reader, without building a tree."""

from collections.abc import Mapping
from typing import IO, Final

from parsegate_local.file_types.archives import too_deep_error, xml_parser

CHUNK_BYTES: Final = 1024 * 1024
MAX_DEPTH: Final = 10_000
"""Far more than any real document has."""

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
