"""Numbers the items of ordered lists as a browser does."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from bs4 import BeautifulSoup
from bs4.element import PageElement, Tag

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.markdown import numeral
from parsegate_local.office.numerals import note_unknown_numerals
from parsegate_local.web.css.declarations import UNKNOWN

NUMBER: Final = "PARSEGATE-NUMBER"
"""No page has this attribute, because the HTML parser writes all names in lower case."""

_MARKERS: Final = {
    **dict.fromkeys(("a", "lower-alpha", "lower-latin"), "lower_alpha"),
    **dict.fromkeys(("A", "upper-alpha", "upper-latin"), "upper_alpha"),
    **dict.fromkeys(("i", "lower-roman"), "lower_roman"),
    **dict.fromkeys(("I", "upper-roman"), "upper_roman"),
    **dict.fromkeys(("1", "decimal", "decimal-leading-zero"), "decimal"),
}
_UNNUMBERED: Final = frozenset({"none", "disc", "circle", "square"})
_NO_NUMERALS: Final = re.compile(r"url\([^()]*\)|inside|outside|inherit|initial|unset|revert(?:-layer)?")
"""The other parts of the shorthand `list-style`."""
_COUNTER_WARNING: Final = "Some numbers may be missing or wrong, because the page generates them with CSS counters."
_INTEGER: Final = re.compile(r"\s*([-+]?[0-9]{1,8})(?![0-9])")
_TEXT_BLOCKS: Final = frozenset({"p", "div", "h1", "h2", "h3", "h4", "h5", "h6"})


def apply_list_style(tag: Tag, properties: Mapping[str, str]) -> None:
    """Copy the CSS numerals of a list or an item to its attribute `type`. Note a caveat for a CSS counter."""
    styles = _NO_NUMERALS.sub("", properties.get("list-style", "")).split()
    if "counter" in properties:
        note_caveat(Caveat.UNKNOWN_NUMBER_FORMAT, _COUNTER_WARNING)
        styles = ["decimal"]  # the likeliest numerals
    if styles and UNKNOWN not in styles and tag.name in {"ol", "ul", "li"}:
        tag["type"] = next((style for style in styles if style != "none"), "none")  # "none" may refer to the image
    elif tag.name == "ul":
        del tag["type"]  # only CSS can number such a list
    elif UNKNOWN in styles and tag.name == "li" and tag.parent and tag.parent.get("type") in _UNNUMBERED:
        tag.attrs.setdefault("type", "decimal")  # a rule may give the item the number that its list lacks


def number_lists(soup: BeautifulSoup) -> None:
    """Give each item its number in the attribute `NUMBER`.

    A list with more than Markdown's digits becomes one with bullets, and each item's text begins with its label.
    """
    for outer in [*soup.find_all("ol"), *soup.find_all("ul")]:
        _nest_sublists(outer)
        if outer.name == "ul" and outer.get("type") in _MARKERS:
            outer.name = "ol"
    for ordered in soup.find_all("ol"):
        items = _items(ordered)
        labels = list(_labels(ordered, items))
        if all(map(str.isdecimal, labels)):
            for item, label in zip(items, labels, strict=True):
                item[NUMBER] = label
            continue
        ordered.name = "ul"
        for item, label in zip(items, labels, strict=True):
            if label:
                first_block(item).insert(0, f"{label}. ")


def _nest_sublists(outer: Tag) -> None:
    """Move each list that stands beside an item into that item, as it is shown."""
    children = list(outer.contents)
    if not any(map(_is_list, children)) or outer.find("li", recursive=False) is None:
        return
    outer.clear()
    holder = outer
    for child in children:
        if _is_list(child):
            holder.append(child)
            continue
        outer.append(child)
        if isinstance(child, Tag) and child.name == "li":
            holder = child
        elif child.get_text().strip():
            holder = outer


def _is_list(element: PageElement) -> bool:
    return isinstance(element, Tag) and element.name in {"ol", "ul"}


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
    if style in _UNNUMBERED:
        return ""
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


def first_block(item: Tag) -> Tag:
    """Return the paragraph or heading with which an item begins, or else the item."""
    first = next((part for part in item.contents if isinstance(part, Tag) or part.get_text().strip()), None)
    return first if isinstance(first, Tag) and first.name in _TEXT_BLOCKS else item
