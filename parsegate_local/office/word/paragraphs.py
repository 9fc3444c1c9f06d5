"""Reads the text of a Word document's paragraphs, with its size and weight."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.markdown import NO_TEXT, TAB
from parsegate_local.office.package import attribute, child, descendants, local_name
from parsegate_local.office.word.styles import Properties, Stylesheet, is_on, properties_in, value_of
from parsegate_local.writing.inline_marks import marked_runs

DEFAULT_SIZE_PT: Final = 10.0
"""Word uses this where a file states no size."""

_SIZE: Final = re.compile(r"(?P<number>[0-9]{1,4}(?:\.[0-9]+)?)(?P<unit>pt)?")
"""Without a unit, it is in half points."""


@dataclass(slots=True)
class Paragraph:
    """A paragraph that has text.

    Args:
        sizes_pt: how many of its characters have each size.
        is_bold: whether all of its text is.
    """

    element: Element
    style_id: str
    text: str
    sizes_pt: Counter[float]
    is_bold: bool
    is_centred: bool
    is_in_list: bool

    @property
    def size_pt(self) -> float:
        """The size of its smallest text."""
        return min(self.sizes_pt)


def read_paragraph(element: Element, styles: Stylesheet) -> Paragraph | None:
    """Read a paragraph that `simplify_word` has prepared, without its text boxes. Return None if it has no text."""
    own = properties_in(child(element, "pPr"))
    style_id = value_of(own, "pStyle")
    if style_id not in styles:
        style_id = styles.default_id
    inherited_font = styles.default_font | styles.properties(style_id, "rPr")

    pieces = []
    sizes_pt: Counter[float] = Counter()
    is_bold = True
    for run in _runs(element):
        piece = "".join(map(_text_of, run))
        pieces.append(piece)
        if piece.strip():
            own_font = properties_in(child(run, "rPr"))
            font = inherited_font | styles.properties(value_of(own_font, "rStyle"), "rPr") | own_font
            sizes_pt[_size_pt(font)] += len(piece.strip())
            is_bold &= is_on(font, _property_name(font, "b"))
    if not sizes_pt:
        return None

    layout = styles.properties(style_id, "pPr") | own
    return Paragraph(
        element,
        style_id,
        text="".join(text for _, text in marked_runs("".join(pieces))).strip(),
        sizes_pt=sizes_pt,
        is_bold=is_bold,
        is_centred=value_of(layout, "jc") == "center",
        is_in_list="numPr" in layout and attribute(child(layout["numPr"], "numId"), "val") != "0",
    )


def paragraphs_in(table: Element, styles: Stylesheet) -> Iterator[Paragraph]:
    """Yield the paragraphs of a table that have text."""
    for element in descendants(table, "p"):
        if paragraph := read_paragraph(element, styles):
            yield paragraph


def _runs(element: Element) -> Iterator[Element]:
    """Yield the runs of a paragraph, also those in links and fields. A text box is inside a run, so it is skipped."""
    for inner in element:
        name = local_name(inner)
        if name == "r":
            yield inner
        elif name not in {"pPr", "Fallback"}:
            yield from _runs(inner)


def _text_of(part: Element) -> str:
    match local_name(part):
        case "t":
            return (part.text or "").replace(TAB, "\t").replace(NO_TEXT, "")
        case "br" | "cr":
            return "\n"
    return ""


def _size_pt(font: Properties) -> float:
    size = _SIZE.fullmatch(value_of(font, _property_name(font, "sz")))
    if size is None:
        return DEFAULT_SIZE_PT
    number = float(size["number"])
    return number if size["unit"] else number / 2


def _property_name(font: Properties, name: str) -> str:
    """Return the name under which a run has its size or weight. Scripts such as Arabic and Thai have their own."""
    is_complex_script = is_on(font, "rtl") or is_on(font, "cs")
    return f"{name}Cs" if is_complex_script else name
