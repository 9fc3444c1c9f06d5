"""Find the spaces between the glyphs of a line. Most PDFs have only gaps, and some have spaces inside their words.

The width of a gap decides where it is clear. Where it is not, or where PDFium disagrees, the word list does.
"""

from __future__ import annotations

import re
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.dictionary import is_word
from parsegate_local.pdf.ink.glyphs import Glyph

MIN_SPACE_EM: Final = 0.14
_MIN_TIGHT_SPACE_EM: Final = 0.105
_MAX_KERN_EM: Final = 0.07
_MAX_ROUNDING_EM: Final = 0.03
_MAX_UNEVEN_SHARE: Final = 0.15
_MIN_UNSPACED_GAP_EM: Final = 0.45
_MAX_TRACKING_EM: Final = 0.6
_MAX_WORD_LETTERS: Final = 30
_UNSPACED: Final = re.compile("[\u0e00-\u0e7f\u3001-\u30ff\u3400-\u9fff\uff01-\uff60]")


def is_unspaced(before: str, after: str) -> bool:
    """Whether both characters are of a script that has no spaces between words."""
    return bool(_UNSPACED.match(before) and _UNSPACED.match(after))


def find_spaces(run: list[Glyph]) -> set[int]:
    """Return the indexes of the glyphs that have a space before them."""
    tracking = _tracking(run)
    spaces: set[int] = set()
    unclear: dict[int, float] = {}
    uneven = 0
    for index, (last, glyph) in enumerate(pairwise(run), 1):
        gap = (glyph.start - last.end) / last.style.size - tracking
        if gap <= _MAX_ROUNDING_EM and not glyph.follows_space:
            continue
        if gap < _MIN_UNSPACED_GAP_EM and is_unspaced(last.text[-1], glyph.text[0]):
            continue
        gap *= min(last.style.size / glyph.style.size, 1)
        if gap > MIN_SPACE_EM or (glyph.follows_space and _confirms_space(last, glyph, gap, tracking)):
            spaces.add(index)
        elif glyph.follows_space or gap > _MAX_KERN_EM:
            unclear[index] = gap
        else:
            uneven += 1
    is_even = uneven <= _MAX_UNEVEN_SHARE * len(run) and not tracking
    bounds = spaces | {index for index, gap in unclear.items() if is_even and gap >= _MIN_TIGHT_SPACE_EM}
    return spaces | {index for index in unclear if _divides_words(run, index, spaces, bounds)}


def _tracking(run: list[Glyph]) -> float:
    """Return the extra space between all letters, in ems. Titles are often set that way."""
    sample = [(first, second) for first, second in pairwise(run[:30]) if (first.text + second.text).isalpha()]
    gaps = sorted((second.start - first.end) / first.style.size for first, second in sample)
    if len(gaps) < 3:
        return 0.0
    usual = gaps[len(gaps) // 3]
    return usual if 0.05 < usual < _MAX_TRACKING_EM else 0.0


def _confirms_space(last: Glyph, glyph: Glyph, gap: float, tracking: float) -> bool:
    """Whether there is room for the space that PDFium has. Some fonts give their glyphs wrong widths, so ink counts."""
    if tracking:
        return gap > _MIN_TIGHT_SPACE_EM
    has_wrong_width = gap < 0 and glyph.left - last.right > MIN_SPACE_EM * last.style.size
    overhangs = last.text.endswith("f") and (last.style.is_italic or len(last.text) > 1)
    return gap > _MAX_KERN_EM or has_wrong_width or (overhangs and gap > -MIN_SPACE_EM)


def _divides_words(run: list[Glyph], index: int, spaces: set[int], bounds: set[int]) -> bool:
    """`bounds` also has the narrow gaps that are likely to be spaces."""
    if not run[index].text.isalpha() or run[index - 1].text.isdecimal():
        return False
    if is_word("".join(_letters_around(run, index, spaces)), "en") and run[index - 1].text.isalpha():
        return False
    parts = _letters_around(run, index, bounds)
    if all(len(part) == 1 for part in parts):
        return False  # variables, or initials
    return index in bounds or all(is_word(part, "en") and (len(part) > 1 or part in "aAI") for part in parts)


def _letters_around(run: list[Glyph], index: int, bounds: set[int]) -> tuple[str, str]:
    """Return the letters before and after a gap, up to the nearest bounds or punctuation."""
    start = end = index
    while start > max(index - _MAX_WORD_LETTERS, 0) and run[start - 1].text.isalpha():
        start -= 1
        if start in bounds:
            break
    while end < min(index + _MAX_WORD_LETTERS, len(run)) and run[end].text.isalpha():
        end += 1
        if end in bounds:
            break
    return "".join(glyph.text for glyph in run[start:index]), "".join(glyph.text for glyph in run[index:end])
