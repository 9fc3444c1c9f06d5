"""Counts the numbered paragraphs of a Word document, as a second source for the reader's clause numbers.

The file stores no clause number, only the rules for counting, so a wrong one would look like any other.
"""

import re
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.markdown import write_number
from parsegate_local.office.numerals import tick_of
from parsegate_local.office.package import Package, attribute, child, descendants

_PLACEHOLDER: Final = re.compile(r"%([1-9])")


class ClauseNumbers:
    """The lists of one document. Give it the paragraphs in order."""

    def __init__(self, numbering: Element, styles: dict[str, Element]) -> None:
        self._styles = styles
        self._lists = {attribute(entry, "numId"): entry for entry in descendants(numbering, "num")}
        self._definitions = {
            attribute(entry, "abstractNumId"): entry for entry in descendants(numbering, "abstractNum")
        }
        self._counts: dict[Element, dict[int, int]] = {}
        self._begun: set[tuple[Element, int]] = set()

    def next_label(self, holders: list[Element]) -> str:
        """Count a paragraph, given with its styles, and return its number. That of a plain one is empty."""
        entry = self._lists.get(list_setting(holders, "numId"))
        definition = None if entry is None else self._definition(entry)
        if entry is None or definition is None:
            return ""
        levels = _levels(definition, entry)
        depth = _depth(holders, levels)
        counts = self._count(entry, definition, levels, depth)
        level = levels.get(depth)
        if level is None:
            return ""
        if _value(level, "numFmt") == "bullet":
            bullet = _value(level, "lvlText")
            return bullet if len(bullet) > 1 else tick_of(level)
        is_legal = child(level, "isLgl") is not None

        def write(placeholder: re.Match[str]) -> str:
            index = int(placeholder[1]) - 1
            name = "decimal" if is_legal else _format(levels.get(index))
            return write_number(name, counts.get(index, 0))

        return _PLACEHOLDER.sub(write, _value(level, "lvlText"))

    def is_numbered(self, holders: list[Element]) -> bool:
        """Whether a paragraph, given with its styles, shows a number and not a bullet. This does not count it."""
        entry = self._lists.get(list_setting(holders, "numId"))
        definition = None if entry is None else self._definition(entry)
        if entry is None or definition is None:
            return False
        try:
            levels = _levels(definition, entry)
            level = levels.get(_depth(holders, levels))
        except ValueError:  # anydoc tolerates a level that is no number
            return False
        has_numerals = _format(level) not in {"bullet", "none"}
        return has_numerals and _PLACEHOLDER.search(_value(level, "lvlText")) is not None

    def _definition(self, entry: Element) -> Element | None:
        """Return a list's levels. A definition may only name a style, whose own list has them."""
        definition = self._definitions.get(_value(entry, "abstractNumId"))
        style = self._styles.get(_value(definition, "numStyleLink"))
        if style is not None:
            return self._definitions.get(_value(self._lists.get(list_setting([style], "numId")), "abstractNumId"))
        return definition

    def _count(self, entry: Element, definition: Element, levels: dict[int, Element], depth: int) -> dict[int, int]:
        """Lists with the same definition continue each other, unless one says where it starts."""
        counts = self._counts.setdefault(definition, {})
        starts = {index: int(_value(level, "start") or 0) for index, level in levels.items()}
        for override in descendants(entry, "lvlOverride"):
            if start := _value(override, "startOverride"):
                index = int(attribute(override, "ilvl"))
                starts[index] = int(start)
                if index == depth and (entry, depth) not in self._begun:
                    counts.pop(depth, None)
        self._begun.add((entry, depth))
        counts[depth] = counts[depth] + 1 if depth in counts else starts.get(depth, 1)
        for index, level in levels.items():
            if index < depth:
                counts.setdefault(index, starts[index])
            elif index > depth and depth < int(_value(level, "lvlRestart") or index):
                counts.pop(index, None)
        return counts


def _levels(definition: Element, entry: Element) -> dict[int, Element]:
    """Return a list's levels by their depth. Its own replace those of its definition."""
    levels = [*descendants(definition, "lvl"), *descendants(entry, "lvl")]
    return {int(attribute(level, "ilvl")): level for level in levels}


def _depth(holders: list[Element], levels: dict[int, Element]) -> int:
    if stated := list_setting(holders, "ilvl"):
        return int(stated)
    style_ids = {attribute(style, "styleId") for style in holders[1:]}
    return next((index for index, level in levels.items() if _value(level, "pStyle") in style_ids), 0)


def _format(level: Element | None) -> str:
    """Return a level's kind of numerals. A custom one comes first, and its stand-in for older programs second."""
    formats = [] if level is None else descendants(level, "numFmt")
    return attribute(formats[0], "val") if formats else "decimal"


def read_numbering(package: Package, main: str) -> Element:
    """Return the definitions of a document's lists. They are empty if it has none that can be read."""
    numbering = next(map(package.read_optional, package.related(main, "numbering")), None)
    return Element("numbering") if numbering is None else numbering


def read_styles(package: Package, main: str) -> dict[str, Element]:
    """Return a document's styles by their ids."""
    roots = (root for root in map(package.read_optional, package.related(main, "styles")) if root is not None)
    return {attribute(style, "styleId"): style for root in roots for style in descendants(root, "style")}


def list_setting(holders: list[Element], name: str) -> str:
    """Return the list or the level of a paragraph, which is given with its styles."""
    return next(filter(None, (attribute(child(holder, "pPr", "numPr", name), "val") for holder in holders)), "")


def _value(element: Element | None, name: str) -> str:
    return attribute(child(element, name), "val")
