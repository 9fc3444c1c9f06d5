"""Numbers the lists of an OpenDocument text.

A list that goes on at an inner level repeats the outer items, without their text. anydoc would count those again, and
would start the inner level again.
"""

from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.markdown import NO_NUMBER
from parsegate_local.office.package import attribute, descendants, local_name, sibling

_MAX_DIGITS: Final = 9

_Counters = dict[int, int]
"""The last number on each level that has begun. The outermost level is 1."""


def number_lists(text: Element, stylesheets: Sequence[Element]) -> None:
    """State the numbers of the lists in `text`, in place. Later `stylesheets` replace the styles of earlier ones."""
    lists = descendants(text, "list")
    if not lists:
        return
    items = (item for outer in lists for item in outer)
    inner_lists = {inner for item in items for inner in item}
    numberer = _Numberer(stylesheets)
    for outermost in lists:
        if outermost not in inner_lists:
            numberer.number(outermost)


class _Numberer:
    def __init__(self, stylesheets: Sequence[Element]) -> None:
        definitions = (style for sheet in stylesheets for style in descendants(sheet, "list-style"))
        styles = {attribute(style, "name"): style for style in definitions}
        self._starts = {
            (name, _number(level, "level", 0)): _number(level, "start-value", 1)
            for name, style in styles.items()
            for level in descendants(style, "list-level-style-number")
            if attribute(level, "num-format", "1")
        }
        """The first number of each numbered level, by its style and level."""
        self._by_id: dict[str, _Counters] = {}
        self._by_style: dict[str, _Counters] = {}

    def number(self, outermost: Element) -> None:
        """Number a list and the lists within it. Call this in the order of the document."""
        style = attribute(outermost, "style-name")
        counters: _Counters = {}
        if continued := attribute(outermost, "continue-list"):
            counters = self._by_id.get(continued, counters)
        elif attribute(outermost, "continue-numbering") == "true":
            counters = self._by_style.get(style, counters)
        self._by_id[attribute(outermost, "id")] = counters
        self._by_style[style] = counters
        self._number_level(outermost, style, 1, counters)

    def _number_level(self, items: Element, outer_style: str, level: int, counters: _Counters) -> None:
        style = attribute(items, "style-name") or outer_style
        start = self._starts.get((style, level))
        expected = None
        for item in items:
            inner_lists = [inner for inner in item if local_name(inner) == "list"]
            is_counted = _is_counted(item)
            if not is_counted and not inner_lists:
                continue
            first = 1 if start is None else start
            if is_counted:
                following = counters[level] + 1 if level in counters else first
                counters[level] = _number(item, "start-value", following)
                _restart_below(level, counters)
            number = counters.setdefault(level, first)
            if start is not None:
                _write_number(item, None if number == expected else number, is_shown=is_counted)
            expected = number + 1
            for inner in inner_lists:
                if inner is not inner_lists[0] and attribute(inner, "continue-numbering") != "true":
                    _restart_below(level, counters)
                self._number_level(inner, style, level + 1, counters)


def _is_counted(item: Element) -> bool:
    """Whether an item takes a number. A list's header does not, nor an item that starts with an inner list."""
    first = next((block for block in item if local_name(block) not in {"number", "soft-page-break"}), None)
    starts_with_list = first is not None and local_name(first) == "list"
    return local_name(item) == "list-item" and not starts_with_list


def _restart_below(level: int, counters: _Counters) -> None:
    for inner_level in [other for other in counters if other > level]:
        del counters[inner_level]


def _write_number(item: Element, number: int | None, *, is_shown: bool) -> None:
    """State an item's number, unless it is None. One that is not shown is still part of the inner items' numbers."""
    if number is not None:
        item.set(sibling(item, "start-value").tag, str(number))
    if not is_shown:
        item.tag = sibling(item, "list-item").tag  # anydoc gives a header no number to pass on
        mark = sibling(item, "p")
        mark.text = NO_NUMBER
        item.insert(0, mark)


def _number(element: Element, name: str, default: int) -> int:
    digits = attribute(element, name)[:_MAX_DIGITS]
    return int(digits) if digits.isdecimal() else default
