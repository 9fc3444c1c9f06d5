"""The parts of a zip-based document, in memory, so that they can be adjusted before anydoc reads them."""

import io
import posixpath
import re
import zipfile
from collections.abc import Sequence
from typing import Final, NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element, TreeBuilder, tostring
from xml.parsers import expat

from domain.errors import DocumentRefused
from parsegate_local.file_types.archives import Archive, too_deep_error, xml_parser

MAX_DEPTH: Final = 256
MAX_ELEMENTS: Final = 2_000_000
"""Per XML part. anydoc has the same two limits, but applies them only after the part was adjusted here."""
MAX_REPEATED_BYTES: Final = 16 * 1024 * 1024
"""What may be read again, because a document lists the same sheet or slide more than once."""
RELATIONSHIP_TYPES: Final = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
_MEDIA: Final = re.compile(r"(?:^|/)embeddings/|\.(?:png|jpe?g|gif|bmp|tiff?|[ew]mf|webp|mp[34]|mov|wav|[ot]tf)$", re.I)


class Relationship(NamedTuple):
    """A link to another part. `kind` is the last segment of its type, which Strict and Transitional files share."""

    id: str
    kind: str
    part: str


class Package:
    """Maps part names to their content."""

    def __init__(self, parts: dict[str, bytes]) -> None:
        self.parts = parts
        self._names = {name.lower(): name for name in parts}

    @classmethod
    def unpack(cls, archive: Archive) -> Package:
        """Read an archive that passed `check_safe_to_load`. Media parts are left empty: only text is extracted."""
        parts = {}
        for name in archive.names:
            with archive.open(name) as part:
                parts[name] = part.read(0 if _MEDIA.search(name) else archive.size(name))
        return cls(parts)

    def pack(self) -> bytes:
        """Return the parts as an uncompressed archive."""
        output = io.BytesIO()
        with zipfile.ZipFile(output, "w") as archive:
            for name, content in self.parts.items():
                archive.writestr(zipfile.ZipInfo(name), content)
        return output.getvalue()

    def read(self, name: str) -> Element:
        """Parse a part."""
        return parse_xml(self.parts[name])

    def read_optional(self, name: str) -> Element | None:
        """Parse a part, or return None if it is missing or malformed. Anydoc can do without it, or repair it."""
        try:
            return self.read(name)
        except KeyError, expat.ExpatError:
            return None

    def write(self, name: str, root: Element) -> None:
        """Add or replace a part."""
        self.parts[name] = tostring(root, encoding="unicode").encode()

    def relationships(self, source: str) -> list[Relationship]:
        """Return the links from a part, or from the package if `source` is empty, to parts that exist."""
        name = relationships_part(source)
        found = []
        for link in self.read(name) if name in self.parts else ():
            target = posixpath.normpath(posixpath.join(posixpath.dirname(source), link.get("Target", ""))).lstrip("/")
            if part := self._names.get(target.lower()) or self._names.get(unquote(target).lower()):
                found.append(Relationship(link.get("Id", ""), link.get("Type", "").rpartition("/")[2], part))
        return found

    def link_addresses(self, source: str) -> list[str]:
        """Return the addresses of a part's hyperlinks that lead out of the document."""
        name = relationships_part(source)
        links = self.read(name) if name in self.parts else Element("Relationships")
        addresses = (link.get("Target", "") for link in links if link.get("Type", "").endswith("/hyperlink"))
        return [address for address in addresses if address and not address.startswith("#")]

    def main_part(self) -> str:
        """Return the name of the document, workbook or presentation, or "" if this is not Office Open XML."""
        return next(iter(self.related("", "officeDocument")), "")

    def related(self, source: str, *kinds: str) -> list[str]:
        """Return the parts of these kinds that `source` links to."""
        return list(dict.fromkeys(link.part for link in self.relationships(source) if link.kind in kinds))

    def check_repeats(self, names: Sequence[str]) -> None:
        """Raise `DocumentRefused` if reading these parts would read more than `MAX_REPEATED_BYTES` again."""
        sizes = {name: len(self.parts[name]) for name in names}
        if sum(sizes[name] for name in names) - sum(sizes.values()) > MAX_REPEATED_BYTES:
            raise DocumentRefused(
                "The document lists the same sheet or slide too often for the local parser. Save it again.",
                reason="DOCUMENT_TOO_LARGE",
            )


def parse_xml(xml: bytes) -> Element:
    """Parse XML. Tags keep their prefixes, because attribute values such as ``Requires`` refer to them.

    Raises:
        DocumentRefused: it exceeds `MAX_DEPTH` or `MAX_ELEMENTS`.
    """
    check_element_count(xml)
    builder = TreeBuilder()
    depth = 0

    def start(tag: str, attributes: dict[str, str]) -> None:
        nonlocal depth
        depth += 1
        if depth > MAX_DEPTH:
            raise too_deep_error(MAX_DEPTH)
        builder.start(tag, attributes)

    def end(tag: str) -> None:
        nonlocal depth
        depth -= 1
        builder.end(tag)

    parser = xml_parser()
    parser.StartElementHandler = start
    parser.EndElementHandler = end
    parser.CharacterDataHandler = builder.data
    parser.Parse(xml, True)
    return builder.close()


def check_element_count(xml: bytes) -> None:
    """Raise `DocumentRefused` if there are more than `MAX_ELEMENTS`, without parsing them."""
    xml = xml.replace(b"\0", b"")  # UTF-16
    if xml.count(b"<") - xml.count(b"</") > MAX_ELEMENTS:
        raise DocumentRefused(
            f"The document exceeds the local parser's limit of {MAX_ELEMENTS:,} XML elements in one part. "
            "Split it or convert it to PDF.",
            reason="DOCUMENT_TOO_LARGE",
        )


def relationships_part(source: str) -> str:
    """Return the name of the part that holds the links of `source`."""
    folder, name = posixpath.split(source)
    return posixpath.join(folder, "_rels", f"{name}.rels")


def relationships_xml(**targets: str) -> bytes:
    """Return a relationships part with one link of each kind. The kind is also the link's id."""
    root = Element("Relationships", xmlns="http://schemas.openxmlformats.org/package/2006/relationships")
    for kind, target in targets.items():
        root.append(Element("Relationship", Id=kind, Type=f"{RELATIONSHIP_TYPES}/{kind}", Target=f"/{target}"))
    return tostring(root, encoding="unicode").encode()


def local_name(element: Element) -> str:
    """Return the tag without its prefix."""
    return element.tag.rpartition(":")[2]


def sibling(element: Element, name: str) -> Element:
    """Return a new element in the same namespace."""
    return Element(element.tag.removesuffix(local_name(element)) + name)


def namespaces(element: Element) -> dict[str, str]:
    """Return the attributes with which an element declares namespaces."""
    return {name: value for name, value in element.items() if name.startswith("xmlns")}


def descendants(element: Element, *names: str) -> list[Element]:
    """Return the elements with these local names, in document order."""
    # Testing the end of a tag first is several times faster.
    return [found for found in element.iter() if found.tag.endswith(names) and local_name(found) in names]


def child(element: Element | None, *path: str) -> Element | None:
    """Follow a path of local names."""
    for name in path:
        element = None if element is None else next((found for found in element if local_name(found) == name), None)
    return element


def attribute(element: Element | None, name: str, default: str = "") -> str:
    """Return the value of the attribute with this local name and any prefix."""
    attributes = () if element is None else element.items()
    return next((value for key, value in attributes if key.endswith(f":{name}")), default)


def is_switched_on(switch: Element | None) -> bool:
    """Whether a switch of a Word document is present and not turned off."""
    return switch is not None and attribute(switch, "val") not in {"0", "false", "off"}
