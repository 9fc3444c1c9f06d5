"""Turns what is ticked, chosen or typed in a form into text."""

from typing import Final

from bs4.element import Tag

TICKED: Final = "☒"
UNTICKED: Final = "☐"

_TYPES_WITHOUT_TEXT: Final = frozenset({"password", "hidden", "file", "image", "range", "color"})
"""A browser never shows their values. It takes any type that it does not know for a text field."""


def write_field(tag: Tag) -> None:
    """Replace a visible field with its tick or its value, in place."""
    if tag.name == "option" and tag.has_attr("selected") and tag.get_text().strip():
        tag.insert(0, f"{TICKED} ")
    elif tag.name == "input" and (text := _shown_value(tag)):
        tag.name = "span"
        tag.attrs = {}
        tag.insert(0, text)


def _shown_value(field: Tag) -> str:
    kind = str(field.get("type", "")).strip().lower()
    if kind in {"checkbox", "radio"}:
        return TICKED if field.has_attr("checked") else UNTICKED
    return "" if kind in _TYPES_WITHOUT_TEXT else str(field.get("value", "")).strip()
