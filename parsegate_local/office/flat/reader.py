"""Parses a document that is one XML file, and divides it into parts."""

import re
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.flat.opendocument import opendocument_package
from parsegate_local.office.flat.word_2003 import word_2003_package
from parsegate_local.office.package import Package, attribute, child, descendants, local_name, namespaces, parse_xml
from parsegate_local.text.encoding import declared_encoding, decode_text

_DECLARATION: Final = re.compile(r"\A\s*<\?xml\s[^>]*>")


def parse_xml_file(raw: bytes) -> Element:
    """Parse a file, even if an editor has changed its encoding, or put blank lines before its declaration."""
    return parse_xml(_DECLARATION.sub("", decode_text(raw, declared_encoding(raw))).encode())


def load_flat_package(raw: bytes) -> Package:
    """Return the parts of a file that `text_kind` calls ``flat_office``. Call this inside `translated_errors`."""
    root = parse_xml_file(raw)
    match local_name(root):
        case "wordDocument":
            return word_2003_package(root)
        case "package":
            return _listed_parts(root)
        case _:
            return opendocument_package(root)


def _listed_parts(root: Element) -> Package:
    """Read Word's "XML Document" (Flat OPC), which lists the parts of a DOCX file. Binary ones are left empty."""
    parts = {attribute(part, "name").lstrip("/"): child(part, "xmlData") for part in descendants(root, "part")}
    package = Package(dict.fromkeys(parts, b""))
    for name, data in parts.items():
        if data is not None and len(data):
            content = data[0]
            content.attrib = namespaces(root) | content.attrib
            content.tail = None
            package.write(name, content)
    return package
