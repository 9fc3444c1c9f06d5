"""Writes ≥, ≤ and ± where a page underlines >, < and +."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from bs4.element import NavigableString, PageElement, PreformattedString, Tag

from parsegate_local.web.soup import BLOCK_TAGS, CELL_TAGS, DROPPED_TAGS
from parsegate_local.writing.underlined_signs import Piece, find_meant_signs, is_lone_sign, with_meant_sign

_INDENTATION: Final = re.compile(r"[\r\n][ \t\r\n]*")


class Underlines:
    """The elements of a page that are underlined."""

    def __init__(self) -> None:
        self._underlined: set[int] = set()
        self._links_and_insertions: set[int] = set()
        self._struck: set[int] = set()
        self._has_sign = False

    def add(self, tag: Tag, properties: Mapping[str, str], *, is_struck: bool) -> None:
        """Note an element's underline. Its parent must have been added before."""
        if is_struck:
            self._struck.add(id(tag))
        is_link = tag.name == "a" and tag.has_attr("href")
        is_insertion = tag.name == "ins" or "msoIns" in tag.get_attribute_list("class")  # as Word exports it
        if is_link or is_insertion or id(tag.parent) in self._links_and_insertions:
            self._links_and_insertions.add(id(tag))
        decoration = properties.get("text-decoration", "underline" if tag.name == "u" else "")
        if "underline" in decoration or id(tag.parent) in self._underlined:
            self._underlined.add(id(tag))
            self._has_sign |= any(isinstance(child, str) and is_lone_sign(child) for child in tag.contents)

    def restore_signs(self, page: Tag) -> None:
        """Replace each sign that alone is underlined, before a number."""
        if not self._has_sign:
            return
        for line in _lines(page):
            for index in find_meant_signs(list(map(self._piece, line))):
                line[index].replace_with(with_meant_sign(line[index]))

    def _piece(self, text: NavigableString) -> Piece:
        parent = id(text.parent)
        return Piece(
            _INDENTATION.sub("", text),  # The layout of the source makes no blank.
            is_underlined=parent in self._underlined,
            is_link_or_insertion=parent in self._links_and_insertions,
            is_struck=parent in self._struck,
        )


def _lines(page: Tag) -> Iterator[list[NavigableString]]:
    """Yield the texts between the edges of blocks and cells."""
    line: list[NavigableString] = []
    stack: list[PageElement | None] = [None, page]  # None is such an edge
    while stack:
        element = stack.pop()
        if element is None:
            yield line
            line = []
        elif isinstance(element, Tag):
            if element.name in BLOCK_TAGS or element.name in CELL_TAGS:
                stack += [None, *reversed(element.contents), None]
            elif element.name not in DROPPED_TAGS:
                stack += reversed(element.contents)
        elif isinstance(element, NavigableString) and not isinstance(element, PreformattedString):
            line.append(element)
