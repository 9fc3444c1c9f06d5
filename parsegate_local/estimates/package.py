"""Streams the XML parts of a zip-based document, without building trees."""

import posixpath
from urllib.parse import unquote

from parsegate_local.file_types.archives import Archive
from parsegate_local.file_types.xml_stream import Attributes, XmlReader, read_xml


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
