"""Find the space characters that PDFium does not list, because each is drawn by a text object of its own."""

from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.glyphs import Glyph

_MAX_BLANK_WIDTH: Final = 0.01
"""In the object's own units. PDFium skips an object whose ink is narrower."""
_MIN_SPACE_EM: Final = 0.1
"""A wider gap is surely a space. In a narrower one, the words around it decide."""
_MIN_SPACE_AFTER_LIGATURE_EM: Final = 0.16
"""A ligature's room may end with its ink, which leaves a narrower gap."""


def mark_unlisted_spaces(glyphs: list[Glyph], text_objects: list[int]) -> None:
    """Set `precedes_blank` on each glyph before an object without ink, and `precedes_space` if a gap follows too."""
    last_indexes = {glyph.source: index for index, glyph in enumerate(glyphs)}
    for before, skipped in pairwise(text_objects):
        if skipped not in last_indexes and before in last_indexes and _is_space_after(before, skipped):
            last, *following = glyphs[last_indexes[before] : last_indexes[before] + 2]
            last.precedes_blank = True
            if all(_are_apart(last, glyph) for glyph in following):
                last.precedes_space = True


def _are_apart(last: Glyph, glyph: Glyph) -> bool:
    """Whether there is a space between two glyphs. A soft hyphen or a joiner has no ink either, but takes no room."""
    least_em = _MIN_SPACE_EM if len(last.text) == 1 else _MIN_SPACE_AFTER_LIGATURE_EM
    return glyph.follows_space or glyph.start - last.end > least_em * last.style.size


def _is_space_after(before: int, skipped: int) -> bool:
    """A blank object further left belongs to another line, such as an empty paragraph."""
    left, _, right, _ = bulk.object_bounds(skipped)
    if right - left >= _MAX_BLANK_WIDTH:
        return False
    text_left, _, text_right, _ = bulk.object_bounds(before)
    return left > (text_left + text_right) / 2
