"""Replaces each chart and diagram of a Word document with a text box that holds its content."""

import posixpath
import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape

from parsegate_local.office.graphics.content import LIST_LEVELS, Content, Paragraph, Table
from parsegate_local.office.graphics.reader import REFERENCES, GraphicReader, prefer_graphics
from parsegate_local.office.graphics.warnings import note_damaged_document
from parsegate_local.office.package import Package, local_name, parse_xml

_NAMESPACE: Final = 'xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main"'
_REFERENCE: Final = re.compile(rb"[<:](?:chart|relIds)\s")
_LIST_ID: Final = 2_000_000_000
"""Far above the ids of a document's own lists, which count from 1."""


def rewrite_word_graphics(package: Package, main: str) -> None:
    """Rewrite the body, the notes, the headers and the footers."""
    margins = package.related(main, "header", "footer")
    parts = [main, *package.related(main, "footnotes", "endnotes"), *margins]
    with_graphics = [part for part in parts if _REFERENCE.search(package.parts[part])]
    reader = GraphicReader(package)
    for part in with_graphics:
        root = package.read_optional(part)
        if root is None:  # anydoc may repair the part, and then reads its graphics as they are stored
            note_damaged_document()
            continue
        prefer_graphics(root)
        for reference, is_flat in list(_references(root, is_flat=part in margins)):
            content = reader.read(part, reference)
            reference.append(_text_box(_flattened(content) if is_flat else content))
        package.write(part, root)
    if with_graphics:
        _define_list(package, main)


def _references(parent: Element, *, is_flat: bool) -> Iterator[tuple[Element, bool]]:
    """Yield each reference that was not deleted, and whether it is in a place without nested tables and lists."""
    for element in parent:
        name = local_name(element)
        if name in REFERENCES:
            yield element, is_flat
        elif name not in {"del", "moveFrom"}:
            yield from _references(element, is_flat=is_flat or name == "tc")


def _flattened(content: Content) -> Content:
    """Return plain lines for a table's cell, in which each value keeps its column and each item its level."""
    lines: Content = []
    for block in content:
        if isinstance(block, Table):
            lines += (Paragraph(" | ".join(row).replace("\n", " ")) for row in block.rows)
        elif block.level is None:
            lines.append(block)
        else:
            lines.append(Paragraph("- " * (block.level + 1) + block.text))
    return lines


def _text_box(content: Content) -> Element:
    """Return a text box. anydoc reads nothing else of a drawing that has one."""
    xml = "".join(_table(block) if isinstance(block, Table) else _paragraph(block) for block in content)
    return parse_xml(f"<w:txbxContent {_NAMESPACE}>{xml}</w:txbxContent>".encode())


def _table(table: Table) -> str:
    rows = []
    for row in table.rows:
        cells = "".join(f"<w:tc>{_paragraph(Paragraph(text))}</w:tc>" for text in row)
        rows.append(f"<w:tr>{cells}</w:tr>")
    return f"<w:tbl>{''.join(rows)}</w:tbl>"


def _paragraph(paragraph: Paragraph) -> str:
    bullet = ""
    if paragraph.level is not None:
        bullet = f'<w:pPr><w:numPr><w:ilvl w:val="{paragraph.level}"/><w:numId w:val="{_LIST_ID}"/></w:numPr></w:pPr>'
    emphasis = "<w:rPr><w:b/></w:rPr>" if paragraph.is_bold else ""
    lines = "<w:br/>".join(f"<w:t>{escape(line)}</w:t>" for line in paragraph.text.split("\n"))
    return f"<w:p>{bullet}<w:r>{emphasis}{lines}</w:r></w:p>"


def _define_list(package: Package, main: str) -> None:
    """Add the diagrams' bullets to the document's lists. Without a link, anydoc looks for those beside `main`."""
    usual_part = posixpath.join(posixpath.dirname(main), "numbering.xml")
    part = next(iter(package.related(main, "numbering")), usual_part)
    package.parts.setdefault(part, f"<w:numbering {_NAMESPACE}/>".encode())
    numbering = package.read_optional(part)
    if numbering is None:
        note_damaged_document()
        return
    levels = "".join(f'<w:lvl w:ilvl="{level}"><w:numFmt w:val="bullet"/></w:lvl>' for level in range(LIST_LEVELS))
    definition = f'<w:abstractNum {_NAMESPACE} w:abstractNumId="{_LIST_ID}">{levels}</w:abstractNum>'
    entry = f'<w:num {_NAMESPACE} w:numId="{_LIST_ID}"><w:abstractNumId w:val="{_LIST_ID}"/></w:num>'
    numbering.extend([parse_xml(definition.encode()), parse_xml(entry.encode())])
    package.write(part, numbering)
