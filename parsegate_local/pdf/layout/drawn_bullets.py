"""Turn the dots that browsers and some editors draw before list items into bullet characters."""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink.marks import Mark
from parsegate_local.pdf.layout.words import Word

_SIDES_PT: Final = (1.5, 7.0)
_MAX_INDENT_EM: Final = 2.5
_MAX_SIDE_EM: Final = 0.55
_MAX_DOTS: Final = 150


def with_drawn_bullets(words: list[Word], marks: list[Mark]) -> list[Word]:
    """Return the words, with a bullet before each line that has a dot on its left."""
    low, high = _SIDES_PT
    dots = [mark for mark in marks if low <= mark.width <= high and abs(mark.width - mark.height) < 1]
    if not 0 < len(dots) <= _MAX_DOTS or not words:
        return words
    starts = {words[0], *(word for last, word in pairwise(words) if abs(word.baseline - last.baseline) > word.size / 2)}
    result = []
    for word in words:
        dot = next((dot for dot in dots if _is_before(dot, word)), None) if word in starts else None
        if dot is not None:
            result.append(replace(word, left=dot.left, right=dot.right, text="•", is_attached=False, is_struck=False))
        result.append(word)
    return result


def _is_before(dot: Mark, word: Word) -> bool:
    is_small = dot.width <= _MAX_SIDE_EM * word.size
    is_level = word.top < dot.middle < word.baseline
    return is_small and is_level and 0.15 * word.size < word.left - dot.right < _MAX_INDENT_EM * word.size
