"""Numbers the items of ordered lists as a browser does."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from bs4 import BeautifulSoup
from bs4.element import Tag

from parsegate_local.office.markdown import numeral
from parsegate_local.office.numerals import note_unknown_numerals

NUMBER: Final = "PARSEGATE-NUMBER"
"""No page has this attribute, because the HTML parser writes all names in lower case."""

_MARKERS: Final = {
    **dict.fromkeys(("a", "lower-alpha", "lower-latin"), "lower_alpha"),
    **dict.fromkeys(("A", "upper-alpha", "upper-latin"), "upper_alpha"),
    **dict.fromkeys(("i", "lower-roman"), "lower_roman"),
    **dict.fromkeys(("I", "upper-roman"), "upper_roman"),
    **dict.fromkeys(("1", "decimal", "decimal-leading-zero", "none", "disc", "circle", "square"), "decimal"),
}
_INTEGER: Final = re.compile(r"\s*([-+]?[0-9]{1,8})(?![0-9])")
_TEXT_BLOCKS: Final = frozenset({"p", "div", "h1", "h2", "h3", "h4", "h5", "h6"})


def number_lists(soup: BeautifulSoup) -> bool:
    """Give each item its number in the attribute `NUMBER`. Return whether a list has more than Markdown's digits.

    Such a list becomes one with bullets, and each item's text begins with its label.
    """
    has_labels = False
    for ordered in soup.find_all("ol"):
        items = _items(ordered)
        labels = list(_labels(ordered, items))
        if all(map(str.isdecimal, labels)):
            for item, label in zip(items, labels, strict=True):
                item[NUMBER] = label
            continue
        has_labels = True
        ordered.name = "ul"
        for item, label in zip(items, labels, strict=True):
            _first_block(item).insert(0, f"{label}. ")
    return has_labels


def _items(ordered: Tag) -> list[Tag]:
    """Return a list's own items, also those that another element wraps."""
    items, stack = [], ordered.contents[::-1]
    while stack:
        element = stack.pop()
        if isinstance(element, Tag) and element.name == "li":
            items.append(element)
        elif isinstance(element, Tag) and element.name not in {"ol", "ul", "template"}:
            stack += element.contents[::-1]
    return items


def _labels(ordered: Tag, items: list[Tag]) -> Iterator[str]:
    is_reversed = ordered.has_attr("reversed")
    number = _integer(ordered, "start", default=len(items) if is_reversed else 1)
    for item in items:
        number = _integer(item, "value", default=number)
        yield _label(str(item.get("type") or ordered.get("type") or "1"), number)
        number += -1 if is_reversed else 1


def _label(style: str, number: int) -> str:
    if style not in _MARKERS:
        note_unknown_numerals(style[:40])
    marker = _MARKERS.get(style, "decimal")
    if marker.endswith("alpha") and number > 26:  # a browser continues with aa, ab, ac
        leading, last = divmod(number - 1, 26)
        return _label(style, leading) + numeral(marker, last + 1)
    return numeral(marker, number)


def _integer(tag: Tag, name: str, *, default: int) -> int:
    stated = _INTEGER.match(str(tag.get(name, "")))
    return int(stated[1]) if stated else default


def _first_block(item: Tag) -> Tag:
    """Return the paragraph or heading with which an item begins, or else the item."""
    first = next((part for part in item.contents if isinstance(part, Tag) or part.get_text().strip()), None)
    return first if isinstance(first, Tag) and first.name in _TEXT_BLOCKS else item
