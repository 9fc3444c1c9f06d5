"""Find the space characters that part two words although they leave almost no gap, as in a squeezed "ARTICLE 8".

They are only written. A page is arranged and judged by the gaps that a reader sees, so they never change its verdict.
"""

import re
from collections import Counter
from itertools import pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.dictionary import guess_language, is_word
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.layout.spaces import MAX_ROUNDING_EM, Spacing, gap_em, letters_around

_MIN_TRACKING_RATIO: Final = 2.5
"""In letter-spaced text, even a character without width, like a soft hyphen, doubles the gap between two letters."""
_NEVER_BEFORE_SPACE: Final = frozenset("([{'’‘-\u2010/@_")
_NEVER_AFTER_SPACE: Final = frozenset(")]}'’”-\u2010/@_.,;:!?")
_CONTEXT_GLYPHS: Final = 4
"""Enough to tell the year in "May 1, 2020" from the thousands in "1,200"."""
_SPACE_IN_NUMBER: Final = re.compile(r"\d[.:]? \d|\d, \d{1,3}(?!\d)")


def find_narrow_spaces(runs: list[tuple[list[Glyph], Spacing]]) -> set[Glyph]:
    """Return the glyphs of a page that have a narrow space before them."""
    candidates = [
        (run, spacing, index)
        for run, spacing in runs
        for index in _find_gaps(run, spacing)
        if _may_take_space(run, index)
    ]
    if not candidates:
        return set()
    language = _guess_page_language(runs)
    return {run[index] for run, spacing, index in candidates if not _is_in_known_word(run, index, spacing, language)}


def _find_gaps(run: list[Glyph], spacing: Spacing) -> list[int]:
    """Return the overruled spaces that leave more room than there is between the letters around them."""
    if not spacing.overruled:
        return []
    found: list[int] = []
    for start, end in pairwise([0, *sorted(spacing.spaces), len(run)]):
        gaps = {index: gap_em(run[index - 1], run[index]) for index in range(start + 1, end)}
        spaces = spacing.overruled & gaps.keys()
        letter_gaps = [gap for index, gap in gaps.items() if index not in spaces] or [0.0]
        if len(spaces) > len(letter_gaps):
            continue  # one word, with a space after each letter
        least = max(MAX_ROUNDING_EM, _MIN_TRACKING_RATIO * median(letter_gaps), *letter_gaps)
        found += (index for index in spaces if gaps[index] > least)
    return found


def _may_take_space(run: list[Glyph], index: int) -> bool:
    """Whether the characters on both sides of a gap allow a space."""
    last, glyph = run[index - 1], run[index]
    if len(last.text) > 1:
        return False  # a ligature's room may end with its ink, so the gap says nothing
    if last.text in _NEVER_BEFORE_SPACE or glyph.text in _NEVER_AFTER_SPACE:
        return False
    before = _text_of(run[max(index - _CONTEXT_GLYPHS, 0) : index])
    after = _text_of(run[index : index + _CONTEXT_GLYPHS])
    return not _SPACE_IN_NUMBER.search(f"{before} {after}")


def _is_in_known_word(run: list[Glyph], index: int, spacing: Spacing, language: str) -> bool:
    before, after = letters_around(run, index, spacing.spaces)
    if not before or not after:
        return False
    return is_word(before + after, "en") or is_word(before + after, language)


def _guess_page_language(runs: list[tuple[list[Glyph], Spacing]]) -> str:
    words: Counter[str] = Counter()
    for run, spacing in runs:
        for start, end in pairwise([0, *sorted(spacing.spaces), len(run)]):
            words[_text_of(run[start:end]).lower()] += 1
    return guess_language(words)


def _text_of(glyphs: list[Glyph]) -> str:
    return "".join([glyph.text for glyph in glyphs])
