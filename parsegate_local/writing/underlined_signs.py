"""People type ≥, ≤ and ± by underlining >, < and +. Without its underline, such a sign says something else."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

MEANT_SIGNS: Final = {">": "≥", "<": "≤", "+": "±", "\uff1e": "≥", "\uff1c": "≤", "\uff0b": "±"}
"""The last three are the full-width forms of East Asian text."""
NUMBER_START: Final = re.compile(r"[-+\u2212\u2013]?(?:[A-Z]{0,2}\$|[€£¥₹])?[.,]?\d")
NUMBER_START_CHARACTERS: Final = 6
"""The longest match of `NUMBER_START`, as in -US$.5."""

_UNPRINTED: Final = re.compile(r"[\s\u200b\u2060\ufdd0-\ufdef]+")
"""Spacing, and the noncharacters of `inline_marks`."""


class Piece(NamedTuple):
    """A part of a line that has one format.

    Args:
        is_link_or_insertion: an underline then has another meaning.
    """

    text: str
    is_underlined: bool
    is_link_or_insertion: bool


def is_lone_sign(text: str) -> bool:
    """Whether a text is only a sign that an underline would change."""
    return _UNPRINTED.sub("", text) in MEANT_SIGNS


def meant_texts(line: Sequence[Piece]) -> Iterator[tuple[int, str]]:
    """Yield the index and the new text of each sign that alone is underlined, and stands before a number."""
    texts = [_UNPRINTED.sub("", piece.text) for piece in line]
    printed = [index for index, text in enumerate(texts) if text]
    for position, index in enumerate(printed):
        piece = line[index]
        sign = texts[index]
        if sign not in MEANT_SIGNS or not piece.is_underlined or piece.is_link_or_insertion:
            continue
        before = printed[position - 1 : position]
        after = printed[position + 1 : position + 1 + NUMBER_START_CHARACTERS]
        is_alone = not any(line[neighbour].is_underlined for neighbour in before + after[:1])
        if is_alone and NUMBER_START.match("".join(texts[following] for following in after)):
            yield index, piece.text.replace(sign, MEANT_SIGNS[sign])
