"""Turns a "Word 2003 XML Document" into the parts of a DOCX file. Most elements have the same names in both."""

from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from parsegate_local.office.forms import note_unread_form
from parsegate_local.office.package import (
    RELATIONSHIP_TYPES,
    Package,
    attribute,
    child,
    descendants,
    local_name,
    namespaces,
    relationships_part,
    relationships_xml,
)

_MAIN: Final = "word/document.xml"
_NAMESPACES: Final = {
    "xmlns:w": "http://schemas.openxmlformats.org/wordprocessingml/2006/main",
    "xmlns:r": RELATIONSHIP_TYPES,
}
_LINKS_NAMESPACE: Final = "http://schemas.openxmlformats.org/package/2006/relationships"
_NEW_NAMES: Final = {
    "w:listPr": "w:numPr",
    "w:listDef": "w:abstractNum",
    "w:listDefId": "w:abstractNumId",
    "w:list": "w:num",
    "w:ilfo": "w:numId",
    "w:ilst": "w:abstractNumId",
    "w:listStyleLink": "w:numStyleLink",
    "w:nfc": "w:numFmt",
    "w:hlink": "w:hyperlink",
    "w:vmerge": "w:vMerge",
    "w:hmerge": "w:hMerge",
    "w:h-ansi": "w:hAnsi",
}
"""Of elements and attributes."""
_NUMERALS: Final = {
    "0": "decimal",
    "1": "upperRoman",
    "2": "lowerRoman",
    "3": "upperLetter",
    "4": "lowerLetter",
    "22": "decimalZero",
    "23": "bullet",
    "255": "none",
}
_CHANGES: Final = {"Word.Insertion": "w:ins", "Word.Deletion": "w:del"}
_MARGINS: Final = {"w:hdr": "header", "w:ftr": "footer"}
_NOTES: Final = ("footnote", "endnote")
_FORM_FIELDS: Final = ("FORMCHECKBOX", "FORMDROPDOWN")
"""Their state is stored as binary data, which is not read."""


def word_2003_package(root: Element) -> Package:
    """Return the document with its styles, lists, notes, headers and footers. Raises `ValueError` without a body."""
    root[:] = [new for old in root for new in _modernized(old)]
    body = child(root, "body")
    if body is None:
        raise ValueError("the document has no body")
    if any((code.text or "").lstrip().startswith(_FORM_FIELDS) for code in descendants(body, "instrText")):
        note_unread_form()
    writer = _PartWriter(namespaces(root) | _NAMESPACES)
    for kind, section in (("styles", "styles"), ("numbering", "lists"), ("settings", "docPr")):
        if (content := child(root, section)) is not None:
            writer.add(kind, f"w:{kind}", list(content))
    _move_margins(body, writer)
    for kind in _NOTES:
        _move_notes(body, kind, writer)
    return writer.finish(body)


class _PartWriter:
    def __init__(self, declarations: dict[str, str]) -> None:
        self._declarations = declarations
        self._package = Package({"_rels/.rels": relationships_xml(officeDocument=_MAIN)})
        self._links = Element("Relationships", xmlns=_LINKS_NAMESPACE)

    def add(self, kind: str, tag: str, content: list[Element]) -> str:
        """Write a part that the document links to, and return the link's id."""
        name = f"word/{kind}{len(self._links)}.xml"
        self._write(name, tag, content, Element("Relationships", xmlns=_LINKS_NAMESPACE))
        return _add_link(self._links, kind, Target=f"/{name}")

    def finish(self, body: Element) -> Package:
        """Write the document itself, and return all parts."""
        self._write(_MAIN, "w:document", [body], self._links)
        return Package(self._package.parts)  # a package finds only the parts that it began with

    def _write(self, name: str, tag: str, content: list[Element], links: Element) -> None:
        root = Element(tag, self._declarations)
        root.extend(content)
        for link in descendants(root, "hyperlink"):
            if address := attribute(link, "dest"):
                link.set("r:id", _add_link(links, "hyperlink", Target=address, TargetMode="External"))
        self._package.write(name, root)
        self._package.write(relationships_part(name), links)


def _add_link(links: Element, kind: str, **target: str) -> str:
    link_id = f"rId{len(links) + 1}"
    SubElement(links, "Relationship", target, Id=link_id, Type=f"{RELATIONSHIP_TYPES}/{kind}")
    return link_id


def _modernized(element: Element) -> Iterator[Element]:
    """Yield what stands for an element in DOCX."""
    if element.tag == "aml:annotation":  # also a comment, a bookmark or a change of formatting
        if attribute(element, "type") not in _CHANGES:
            return
        element.tag = _CHANGES[attribute(element, "type")]
    if element.tag == "w:binData":
        return
    element[:] = [new for old in element for new in _modernized(old)]
    if _is_wrapper(element):
        yield from element
        return
    element.tag = _NEW_NAMES.get(element.tag, element.tag)
    element.attrib = {_NEW_NAMES.get(name, name): value for name, value in element.items() if name != "xmlns:w"}
    if element.tag == "w:t":
        yield from _text_parts(element)
        return
    if element.tag == "w:numFmt":
        element.set("w:val", _NUMERALS.get(attribute(element, "val"), "other"))
    elif element.tag == "w:lvl" and child(element, "numFmt") is None:
        SubElement(element, "w:numFmt", {"w:val": "decimal"})
    yield element


def _text_parts(text: Element) -> Iterator[Element]:
    """Yield a text's pieces and the elements between them. Programs that fill templates put line breaks inside it."""
    yield _text_element(text.text)
    for inner in text:
        yield Element(inner.tag, inner.attrib)
        yield _text_element(inner.tail)


def _text_element(text: str | None) -> Element:
    element = Element("w:t", {"xml:space": "preserve"})
    element.text = text
    return element


def _is_wrapper(element: Element) -> bool:
    """Whether an element only groups text, as Word's sections and the elements of a user's own schema do."""
    return not element.tag.startswith(("w:", "v:")) and any(inner.tag.startswith("w:") for inner in element)


def _move_margins(body: Element, writer: _PartWriter) -> None:
    for section in descendants(body, "sectPr"):
        for index, margin in enumerate(section):
            if kind := _MARGINS.get(margin.tag):
                pages = attribute(margin, "type", "odd").replace("odd", "default")
                link_id = writer.add(kind, margin.tag, list(margin))
                section[index] = Element(f"w:{kind}Reference", {"w:type": pages, "r:id": link_id})


def _move_notes(body: Element, kind: str, writer: _PartWriter) -> None:
    notes = []
    for run in descendants(body, "r"):
        for index, note in enumerate(run):
            if local_name(note) == kind:
                notes.append(note)
                note.attrib = {"w:id": str(len(notes))}
                run[index] = Element(f"w:{kind}Reference", note.attrib)
    if notes:
        writer.add(f"{kind}s", f"w:{kind}s", notes)
