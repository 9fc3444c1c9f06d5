"""Applies the formatting of an OpenDocument file that anydoc ignores: raised, lowered, struck-out and hidden text."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, child, descendants, local_name
from parsegate_local.writing.inline_marks import Marks, Script

_FAMILIES: Final = {"p": "paragraph", "h": "paragraph", "span": "text", "table-cell": "table-cell", "table": "table"}
_TEXT_ELEMENTS: Final = frozenset({"p", "h", "span", "a"})
_OWN_FORMATTING: Final = frozenset({"note", "frame", "annotation"})
"""Their content does not inherit from the text around them."""
_PERCENTAGE: Final = re.compile(r"(-?[0-9]+(?:\.[0-9]+)?)%")
_MIN_SHIFT_PERCENT: Final = 15

_Properties = dict[str, str]


def apply_styles(root: Element, stylesheets: Sequence[Element]) -> None:
    """Mark and remove the text in `root`, in place. The styles of later `stylesheets` replace those of earlier ones."""
    styles = _Styles(stylesheets)
    stack: list[tuple[Element, _Properties]] = [(root, {})]
    while stack:
        element, inherited = stack.pop()
        name = local_name(element)
        properties = ({} if name in _OWN_FORMATTING else inherited) | styles.of(element)
        if _is_hidden(element, name, properties):
            element.text = None
            element[:] = []
        elif name in _TEXT_ELEMENTS:
            marks = Marks(_script(properties), properties.get("text-line-through-style", "none") != "none")
            element.text = marks.wrap(element.text or "")
            for inner in element:
                inner.tail = marks.wrap(inner.tail or "")
        stack.extend((inner, properties) for inner in element)


class _Styles:
    def __init__(self, stylesheets: Sequence[Element]) -> None:
        styles = (style for sheet in stylesheets for style in descendants(sheet, "style"))
        self._styles = {(attribute(style, "family"), attribute(style, "name")): style for style in styles}
        self._resolved: dict[tuple[str, str], _Properties] = {}

    def of(self, element: Element) -> _Properties:
        """Return the text properties of an element's style and of its parent styles."""
        family = _FAMILIES.get(local_name(element))
        if family is None:
            return {}
        key = family, attribute(element, "style-name")
        if key not in self._resolved:
            self._resolved[key] = self._resolve(*key)
        return self._resolved[key]

    def _resolve(self, family: str, name: str) -> _Properties:
        properties: _Properties = {}
        seen: set[str] = set()
        while (family, name) in self._styles and name not in seen:
            seen.add(name)
            style = self._styles[family, name]
            own = child(style, "table-properties" if family == "table" else "text-properties")
            if own is not None:
                properties = {key.rpartition(":")[2]: value for key, value in own.items()} | properties
            name = attribute(style, "parent-style-name")
        return properties


def _is_hidden(element: Element, name: str, properties: _Properties) -> bool:
    match name:
        case "table":
            return properties.get("display") == "false"
        case "section":
            return attribute(element, "display") == "none"
        case "ruby-text":  # the reading above a word would run into it
            return True
        case "hidden-text":
            return attribute(element, "is-hidden") != "false"
        case "p" | "h" if attribute(child(element, "hidden-paragraph"), "is-hidden") == "true":
            return True
    return name in _TEXT_ELEMENTS and properties.get("display") == "none"


def _script(properties: _Properties) -> Script:
    position = properties.get("text-position", "")
    percentage = _PERCENTAGE.match(position)
    shift = float(percentage[1]) if percentage else 0
    if position.startswith("super") or shift >= _MIN_SHIFT_PERCENT:
        return "sup"
    return "sub" if position.startswith("sub") or shift <= -_MIN_SHIFT_PERCENT else ""
