"""Gives a minus to the negative numbers of a spreadsheet whose only sign is a colour. A cell stores its shown text."""

from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, child, descendants

_NUMBER_STYLES: Final = ("number-style", "currency-style", "percentage-style", "text-style")
_MINUS_SIGNS: Final = ("-", "−")


def colour_signed_styles(stylesheets: Sequence[Element]) -> set[str]:
    """Return the names of the number styles in which negative numbers differ from positive ones only by colour."""
    styles = {attribute(style, "name"): style for sheet in stylesheets for style in descendants(sheet, *_NUMBER_STYLES)}
    names = set()
    for name, style in styles.items():
        positive = _applied(style, styles, "value()>0", "value()>=0")
        negative = _applied(style, styles, "value()<0", "value()<=0")
        if _colour(positive) != _colour(negative) and _signs(negative) <= _signs(positive):
            names.add(name)
    return names


def add_minus(cell: Element) -> None:
    """Put a minus before the text of a cell with a negative number."""
    paragraph = child(cell, "p")
    if paragraph is None or not attribute(cell, "value").startswith("-"):
        return
    shown = "".join(paragraph.itertext()).strip()
    if shown and not shown.startswith(_MINUS_SIGNS):
        paragraph.text = "-" + (paragraph.text or "").lstrip()


def _applied(style: Element, styles: dict[str, Element], *conditions: str) -> Element:
    """Return the style to which a style refers under one of these conditions, or else that style itself."""
    for entry in descendants(style, "map"):
        if attribute(entry, "condition") in conditions:
            return styles.get(attribute(entry, "apply-style-name"), style)
    return style


def _colour(style: Element) -> str:
    return attribute(child(style, "text-properties"), "color").lower()


def _signs(style: Element) -> set[str]:
    return {sign for text in descendants(style, "text") for sign in text.text or "" if not sign.isspace()}
