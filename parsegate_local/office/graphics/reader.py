"""Finds the charts and diagrams that a slide or a Word document refers to, and reads their parts."""

from typing import Final
from xml.etree.ElementTree import Element
from xml.parsers.expat import ExpatError

from parsegate_local.office.graphics.charts import read_chart
from parsegate_local.office.graphics.content import Allowance, Content, TooLarge
from parsegate_local.office.graphics.diagrams import read_diagram
from parsegate_local.office.graphics.warnings import note_unread_graphic
from parsegate_local.office.package import (
    MAX_REPEATED_BYTES,
    Package,
    Relationship,
    attribute,
    child,
    descendants,
    local_name,
)

REFERENCES: Final = ("chart", "relIds")
"""The elements that stand for a chart and for a diagram."""


def prefer_graphics(parent: Element) -> None:
    """Drop the picture or notice that replaces a chart or diagram in older programs, which anydoc would choose."""
    kept: list[Element] = []
    for element in parent:
        prefer_graphics(element)
        choice = child(element, "Choice") if element.tag.endswith("AlternateContent") else None
        if choice is None or not descendants(choice, *REFERENCES):
            kept.append(element)
            continue
        namespaces = {name: uri for name, uri in (element.attrib | choice.attrib).items() if name.startswith("xmlns:")}
        for chosen in choice:
            chosen.attrib = namespaces | chosen.attrib
            kept.append(chosen)
    parent[:] = kept


class GraphicReader:
    """Reads the charts and diagrams of one document, which share its limits."""

    def __init__(self, package: Package) -> None:
        self._package = package
        self._allowance = Allowance()
        self._links: dict[str, dict[str, Relationship]] = {}
        self._parsed: set[str] = set()
        self._repeated_bytes = 0

    def read(self, source: str, reference: Element) -> Content:
        """Return the content that an element of the part `source` stands for, or nothing and a warning."""
        link = self._links_of(source).get(attribute(reference, "id") or attribute(reference, "dm"))
        if link is None:
            note_unread_graphic("it is not in the file")
            return []
        try:
            if local_name(reference) == "chart":
                return self._read_chart(link.part)
            return self._read_diagram(link.part)
        except ExpatError:
            note_unread_graphic("it is damaged")
        except TooLarge:
            note_unread_graphic("it exceeds the local parser's limits")
        return []

    def _read_chart(self, part: str) -> Content:
        root = self._parse(part)
        link = self._links_of(part).get(attribute(child(root, "userShapes"), "id"))
        drawings = [self._parse(link.part)] if link else []
        return read_chart(root, drawings, self._allowance)

    def _read_diagram(self, part: str) -> Content:
        items = read_diagram(self._parse(part))
        self._allowance.spend(*(item.text for item in items))
        return list(items)

    def _links_of(self, part: str) -> dict[str, Relationship]:
        if part not in self._links:
            self._links[part] = {link.id: link for link in self._package.relationships(part)}
        return self._links[part]

    def _parse(self, part: str) -> Element:
        if part in self._parsed:
            self._repeated_bytes += len(self._package.parts[part])
            if self._repeated_bytes > MAX_REPEATED_BYTES:
                raise TooLarge
        self._parsed.add(part)
        return self._package.read(part)
