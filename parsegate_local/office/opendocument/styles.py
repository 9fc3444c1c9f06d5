"""Applies what anydoc ignores in OpenDocument: symbol fonts, red numbers, and raised, struck-out and hidden text."""

import re
from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.opendocument.signs import add_minus, colour_signed_styles
from parsegate_local.office.package import attribute, child, descendants, local_name
from parsegate_local.writing.inline_marks import Marks, Script
from parsegate_local.writing.symbol_fonts import decode_symbols, is_symbol_font

_FAMILIES: Final = {"p": "paragraph", "h": "paragraph", "span": "text", "table-cell": "table-cell", "table": "table"}
_TEXT_ELEMENTS: Final = frozenset({"p", "h", "span", "a"})
_SPAN_HOLDERS: Final = _TEXT_ELEMENTS | {"meta", "ruby", "ruby-base"}
_OWN_FORMATTING: Final = frozenset({"note", "frame", "custom-shape"})
"""Their content does not inherit from the text around them."""
_PERCENTAGE: Final = re.compile(r"(-?[0-9]+(?:\.[0-9]+)?)%")
_MIN_SHIFT_PERCENT: Final = 15
_FONT: Final = "symbol-font"
"""The property with the name of a symbol font. It is empty for any other font."""
_NUMBER_STYLE: Final = "data-style-name"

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
        elif name in _SPAN_HOLDERS and properties.get("display") == "none":
            _keep_shown_spans(element, styles)
        elif name in _TEXT_ELEMENTS:
            marks = Marks(_script(properties), properties.get("text-line-through-style", "none") != "none")
            font = properties.get(_FONT, "")
            element.text = _shown(element.text, font, marks)
            for inner in element:
                inner.tail = _shown(inner.tail, font, marks)
        elif name == "table":
            _inherit_column_styles(element, styles)
        elif name == "table-cell" and styles.has_colour_for_sign(properties):
            add_minus(element)
        stack.extend((inner, properties) for inner in element)


def _keep_shown_spans(element: Element, styles: _Styles) -> None:
    """Empty a hidden text, except for the spans whose own style shows them, and the elements around those."""

    def is_shown(inner: Element) -> bool:
        return styles.of(inner).get("display", "none") != "none"

    element.text = None
    element[:] = [inner for inner in element if local_name(inner) in _SPAN_HOLDERS and any(map(is_shown, inner.iter()))]
    for inner in element:
        inner.tail = None


def _shown(text: str | None, font: str, marks: Marks) -> str:
    if not text:
        return ""
    return marks.wrap(decode_symbols(font, text) if font else text)


def _inherit_column_styles(table: Element, styles: _Styles) -> None:
    """Give each cell without a style that of its column, if a column has a symbol font or a colour for a sign."""
    groups = (group for group in table if "column" in group.tag)
    columns = [column for group in groups for column in descendants(group, "table-column")]
    names = [attribute(column, "default-cell-style-name") for column in columns]
    defaults = [styles.named("table-cell", name) for name in names]
    if not any(default.get(_FONT) or styles.has_colour_for_sign(default) for default in defaults):
        return
    ends = list(accumulate(map(_column_count, columns)))
    for row in descendants(table, "table-row"):
        position = 0
        for cell in row:
            index = bisect_right(ends, position)
            if index < len(names) and local_name(cell) == "table-cell":
                cell.attrib.setdefault(cell.tag.replace("table-cell", "style-name"), names[index])
            position += _column_count(cell)


def _column_count(element: Element) -> int:
    count = attribute(element, "number-columns-repeated")
    return int(count) if count.isdecimal() else 1


class _Styles:
    def __init__(self, stylesheets: Sequence[Element]) -> None:
        styles = (style for sheet in stylesheets for style in descendants(sheet, "style"))
        self._styles = {(attribute(style, "family"), attribute(style, "name")): style for style in styles}
        declarations = (child(sheet, "font-face-decls") for sheet in stylesheets)
        faces = (face for found in declarations if found is not None for face in found)
        self._font_families = {attribute(face, "name"): attribute(face, "font-family") for face in faces}
        self._resolved: dict[tuple[str, str], _Properties] = {}
        self._colour_signed = colour_signed_styles(stylesheets)

    def has_colour_for_sign(self, properties: _Properties) -> bool:
        """Whether a cell with these properties shows that a number is negative only by its colour."""
        return properties.get(_NUMBER_STYLE) in self._colour_signed

    def of(self, element: Element) -> _Properties:
        """Return the text properties of an element's style and of its parent styles."""
        family = _FAMILIES.get(local_name(element))
        if family is None:
            return {}
        return self.named(family, attribute(element, "style-name"))

    def named(self, family: str, name: str) -> _Properties:
        """Return the text properties of a style and of its parent styles."""
        key = family, name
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
                properties = self._own_properties(own) | properties
            if number_style := attribute(style, _NUMBER_STYLE):
                properties.setdefault(_NUMBER_STYLE, number_style)
            name = attribute(style, "parent-style-name")
        return properties

    def _own_properties(self, element: Element) -> _Properties:
        properties = {key.rpartition(":")[2]: value for key, value in element.items()}
        face = properties.get("font-name", "")
        if families := self._font_families.get(face) or face or properties.get("font-family"):
            font = families.partition(",")[0].strip("'\" ")
            properties[_FONT] = font if is_symbol_font(font) else ""
        return properties


def _is_hidden(element: Element, name: str, properties: _Properties) -> bool:
    """Whether nothing in an element is shown, whatever the styles within it are."""
    match name:
        case "table":
            return properties.get("display") == "false"
        case "section":
            return attribute(element, "display") == "none"
        case "ruby-text":  # the reading above a word would run into it
            return True
        case "annotation":  # a comment, with its author and time
            return True
        case "hidden-text":
            return attribute(element, "is-hidden") != "false"
        case "p" | "h":
            return attribute(child(element, "hidden-paragraph"), "is-hidden") == "true"
    return False


def _script(properties: _Properties) -> Script:
    position = properties.get("text-position", "")
    percentage = _PERCENTAGE.match(position)
    shift = float(percentage[1]) if percentage else 0
    if position.startswith("super") or shift >= _MIN_SHIFT_PERCENT:
        return "sup"
    return "sub" if position.startswith("sub") or shift <= -_MIN_SHIFT_PERCENT else ""
