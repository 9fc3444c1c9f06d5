"""Reads the text boxes and shapes that are drawn on a sheet of an XLSX or XLSB file."""

from __future__ import annotations

from collections.abc import Iterator
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.drawing_text import decode_runs, is_hidden, mark_scripts
from parsegate_local.office.package import Package, child, descendants, local_name
from parsegate_local.office.unread import note_equation
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.inline_marks import Marks


def text_boxes(package: Package, sheet: str) -> list[str]:
    """Return each paragraph with its inline marks, in the order in which the shapes are drawn."""
    texts = []
    for name in package.related(sheet, "drawing"):
        if b"txBody" not in package.parts[name]:
            continue
        if (drawing := package.read_optional(name)) is not None:
            texts += [_text(paragraph) for paragraph in _shown_paragraphs(drawing)]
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


def _text(paragraph: Element) -> str:
    if descendants(paragraph, "oMath"):
        note_equation()
    decode_runs(paragraph)
    mark_scripts(paragraph)
    pieces = []
    for run in paragraph:
        if local_name(run) == "br":
            pieces.append("\n")
        elif (text := child(run, "t")) is not None:
            properties = child(run, "rPr")
            is_struck = properties is not None and properties.get("strike", "noStrike") != "noStrike"
            pieces.append(Marks(is_struck=is_struck).wrap(text.text or ""))
    return clean("".join(pieces)).strip()
