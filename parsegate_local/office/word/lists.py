"""Corrects anydoc's count of Word lists that share a definition. Word counts them together, and anydoc each alone."""

import re
from contextlib import suppress
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.office.word.numbers import ClauseNumbers, list_setting, read_styles
from parsegate_local.office.word.styles import style_chain

_WORD: Final = re.compile(r"\w+")
_LEADING_LETTERS: Final = re.compile(r"\s*[^\W\d]*")
_CONTENT: Final = frozenset({"r", "hyperlink", "fldSimple", "smartTag", "oMath"})
_WARNING: Final = (
    "Some clause numbers may differ from those in Word, because the local parser counts a list differently."
)


def join_lists(package: Package, main: str) -> list[str]:
    """Move each paragraph to the list that it continues. Return how the clauses must begin, for `check_clauses`."""
    numbering = next(map(package.read_optional, package.related(main, "numbering")), None)
    if numbering is None:
        return []
    lists = {attribute(entry, "numId"): entry for entry in descendants(numbering, "num")}
    root, styles = package.read(main), read_styles(package, main)
    numbers = ClauseNumbers(numbering, styles)
    in_text_boxes = {inner for box in descendants(root, "txbxContent") for inner in box.iter()}
    latest: dict[str, Element] = {}  # by definition
    begun: set[Element] = set()
    openings = []
    for paragraph in descendants(root, "p"):
        holders = [paragraph, *style_chain(styles, attribute(child(paragraph, "pPr", "pStyle"), "val"))]
        entry = lists.get(list_setting(holders, "numId"))
        if entry is None or paragraph in in_text_boxes:
            continue
        with suppress(ValueError):  # anydoc tolerates a level that is no number
            openings.append(_opening(numbers.next_label(holders), paragraph))
        continued = latest.setdefault(_definition_id(entry), entry)
        if child(entry, "lvlOverride") is None:
            if continued is not entry and not descendants(continued, "lvl"):
                _move(holders, attribute(continued, "numId"))
        elif entry not in begun and list_setting(holders, "ilvl") in {"", "0"}:
            latest[_definition_id(entry)] = entry
        begun.add(entry)
    if len(latest) < len(begun):  # otherwise no lists share a definition, so no paragraph has moved
        package.write(main, root)
    return list(filter(None, openings))


def check_clauses(openings: list[str], text: str) -> None:
    """Note a caveat unless a document's text has these beginnings of clauses, in this order."""
    words = " " + " ".join(_WORD.findall(text if openings else "")) + " "
    position = 0
    for opening in openings:
        position = words.find(f" {opening}", position) + 1
        if not position:
            note_caveat(Caveat.UNKNOWN_NUMBER_FORMAT, _WARNING)
            return


def _opening(label: str, paragraph: Element) -> str:
    """Return a clause's number and its first letters, without punctuation. Empty if it has no number."""
    first = next((part for part in paragraph if local_name(part) in _CONTENT), None)
    text = child(first, "t")
    letters = _LEADING_LETTERS.findall("" if text is None else text.text or "")[0]
    number = _WORD.findall(label)
    return " ".join([*number, letters.strip()]) if number else ""


def _move(holders: list[Element], list_id: str) -> None:
    """Put a paragraph, given with its styles, into another list at the same level."""
    properties = child(holders[0], "pPr")
    if properties is None:
        return
    prefix = properties.tag.removesuffix("pPr")
    numbering = Element(f"{prefix}numPr")
    for name, value in (("ilvl", list_setting(holders, "ilvl")), ("numId", list_id)):
        if value:
            SubElement(numbering, prefix + name, {f"{prefix}val": value})
    properties[:] = [*(part for part in properties if local_name(part) != "numPr"), numbering]


def _definition_id(entry: Element) -> str:
    return attribute(child(entry, "abstractNumId"), "val")
