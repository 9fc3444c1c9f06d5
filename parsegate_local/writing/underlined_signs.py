"""People type ≥, ≤ and ± by underlining >, < and +. Without its underline, such a sign says something else."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

MEANT_SIGNS: Final = {">": "≥", "<": "≤", "+": "±", "\uff1e": "≥", "\uff1c": "≤", "\uff0b": "±"}
"""The last three are the full-width forms of East Asian text."""
NUMBER_START: Final = re.compile(r"[-+\u2212\u2013]?(?:[A-Z]{0,2}\$|[€£¥₹])?[.,]?\d")
NUMBER_START_CHARACTERS: Final = 6
"""The longest match of `NUMBER_START`, as in -US$.5."""

_UNPRINTED: Final = re.compile(r"[\s\u200b\u2060\ufdd0-\ufdef]+")
"""Spacing, and the noncharacters of `inline_marks`."""
_MAX_UNDERLINED_SPACES: Final = 2
"""A writer may underline the space on each side of a sign. A longer line is a blank, with the sign as its answer."""
_WIDTHS_IN_SPACES: Final = {"\t": 4, "\u2000": 2, "\u2001": 4, "\u2002": 2, "\u2003": 4, "\u2007": 2, "\u3000": 4}
"""A tab, and the spaces of half an em and of an em."""


class Piece(NamedTuple):
    """A part of a line that has one format.

    Args:
        is_link_or_insertion: an underline then has another meaning.
        is_struck: an underlined sign beside it is then a correction.
    """

    text: str
    is_underlined: bool
    is_link_or_insertion: bool
    is_struck: bool


def is_lone_sign(text: str) -> bool:
    """Whether a text is only a sign that an underline would change."""
    return _UNPRINTED.sub("", text) in MEANT_SIGNS


def with_meant_sign(text: str) -> str:
    """Return the text of a piece that `find_meant_signs` found, with the sign that it means."""
    return text.translate(str.maketrans(MEANT_SIGNS))


def find_meant_signs(line: Sequence[Piece]) -> Iterator[int]:
    """Yield the index of each sign that alone is underlined, and stands before a number."""
    texts = [_UNPRINTED.sub("", piece.text) for piece in line]
    printed = [index for index, text in enumerate(texts) if text]
    for position, index in enumerate(printed):
        piece = line[index]
        sign = texts[index]
        if sign not in MEANT_SIGNS or not piece.is_underlined or piece.is_link_or_insertion:
            continue
        before = printed[position - 1 : position]
        after = printed[position + 1 : position + 1 + NUMBER_START_CHARACTERS]
        neighbours = [line[neighbour] for neighbour in before + after[:1]]
        if any(neighbour.is_underlined or neighbour.is_struck for neighbour in neighbours):
            continue
        follows_typed_blank = any(texts[neighbour].endswith("_") for neighbour in before)
        if follows_typed_blank or _is_on_blank(line, index):
            continue
        if NUMBER_START.match("".join(texts[following] for following in after)):
            yield index


def _is_on_blank(line: Sequence[Piece], index: int) -> bool:
    """Whether the underline of a lone sign goes on under so much space that it is a line to write on."""
    before = _underlined_spaces(line, reversed(range(index)))
    within_and_after = _underlined_spaces(line, range(index, len(line)))
    return before + within_and_after > _MAX_UNDERLINED_SPACES


def _underlined_spaces(line: Sequence[Piece], indexes: Iterable[int]) -> int:
    """Return the width of the spacing in these pieces, in spaces, up to where their underline ends."""
    width = 0
    for index in indexes:
        piece = line[index]
        if piece.text and not piece.is_underlined:
            break
        width += sum(_WIDTHS_IN_SPACES.get(space, 1) for space in filter(str.isspace, piece.text))
    return width
