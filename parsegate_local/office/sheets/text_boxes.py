"""Reads the text boxes and shapes that are drawn on a sheet of an XLSX or XLSB file."""

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.drawing_text import is_hidden, paragraph_text
from parsegate_local.office.graphics.warnings import note_graphic_on_sheet
from parsegate_local.office.package import Package, child, local_name, relationships_part

_GRAPHIC_LINK: Final = re.compile(rb"""/relationships/(?:chart|chartEx|diagramData)["']""")


def text_boxes(package: Package, sheet: str) -> list[str]:
    """Return each paragraph with its inline marks, in the order in which the shapes are drawn."""
    texts = []
    for name in package.related(sheet, "drawing"):
        if _GRAPHIC_LINK.search(package.parts.get(relationships_part(name), b"")):
            note_graphic_on_sheet()
        if b"txBody" not in package.parts[name]:
            continue
        if (drawing := package.read_optional(name)) is not None:
            texts += [paragraph_text(paragraph) for paragraph in _shown_paragraphs(drawing)]
        else:
            note_caveat(Caveat.UNREAD_TEXT_BOX, "Some text boxes were left out, because they are damaged.")
    return list(filter(None, texts))


def _shown_paragraphs(parent: Element) -> Iterator[Element]:
    for element in parent:
        name = local_name(element)
        if name == "p":
            yield element
        elif name == "Fallback":  # a notice for older versions of Excel
            continue
        elif not is_hidden(element) and not _is_collapsed(element):
            yield from _shown_paragraphs(element)


def _is_collapsed(anchor: Element) -> bool:
    """Whether a drawing has no width or no height. Excel leaves it so when its rows or columns are deleted."""
    start, end = child(anchor, "from"), child(anchor, "to")
    if start is None or end is None:
        return False
    same = {local_name(first) for first, last in zip(start, end, strict=False) if first.text == last.text}
    return same >= {"col", "colOff"} or same >= {"row", "rowOff"}
