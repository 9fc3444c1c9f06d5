"""Writes ≥, ≤ and ± where a Word document underlines >, < and +."""

import re
from collections.abc import Iterator
from html import unescape
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import descendants, local_name
from parsegate_local.office.word.fields import fields_in
from parsegate_local.writing.underlined_signs import Piece, find_meant_signs, is_lone_sign, with_meant_sign

_UNDERLINE_OR_STYLE: Final = re.compile(rb"[<:](?:u|rStyle)[\s/>]")
_SHORT_TEXT: Final = re.compile(rb">([^<]{1,40})</(?:\w+:)?t>")
"""It has room for an escaped sign and the spaces around it."""


def may_have_underlined_sign(part: bytes) -> bool:
    """Whether a part is worth parsing for `restore_signs`."""
    if not _UNDERLINE_OR_STYLE.search(part):
        return False
    return any(is_lone_sign(unescape(text.decode(errors="replace"))) for text in set(_SHORT_TEXT.findall(part)))


def inserted_runs(root: Element) -> set[Element]:
    """Return the runs of tracked insertions."""
    return {run for insertion in descendants(root, "ins", "moveTo") for run in descendants(insertion, "r")}


def restore_signs(root: Element, underlined: set[Element], inserted: set[Element], struck: set[Element]) -> None:
    """Replace each sign that alone is underlined, before a number. The sets hold runs."""
    underlined_texts = {part for run in underlined for part in run}
    if not any(is_lone_sign(text.text or "") for text in underlined_texts):
        return
    exempt = _linked_texts(root) | {part for run in inserted for part in run}
    struck_texts = {part for run in struck for part in run}
    for line in _lines(root):
        pieces = [
            Piece(_text_of(part), part in underlined_texts, part in exempt, part in struck_texts) for part in line
        ]
        for index in find_meant_signs(pieces):
            line[index].text = with_meant_sign(pieces[index].text)


def _text_of(part: Element) -> str:
    if local_name(part) == "tab":
        return "\t"
    return part.text or ""


def _linked_texts(root: Element) -> set[Element]:
    in_elements = {text for link in descendants(root, "hyperlink") for text in descendants(link, "t")}
    in_fields = {text for field in fields_in(root) if field.name == "HYPERLINK" for text in field.result}
    return in_elements | in_fields


def _lines(root: Element) -> Iterator[list[Element]]:
    """Yield the texts and tabs from each start of a paragraph or line break to the next."""
    line: list[Element] = []
    for element in root.iter():
        name = local_name(element)
        if name in {"t", "tab"}:
            line.append(element)
        elif name in {"p", "br", "cr"}:
            yield line
            line = []
    yield line
