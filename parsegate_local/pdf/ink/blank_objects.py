"""Find the space characters that PDFium does not list, because each is drawn by a text object of its own."""

from __future__ import annotations

from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.glyphs import Glyph

_MAX_BLANK_WIDTH: Final = 0.01
"""In the object's own units. PDFium skips an object whose ink is narrower."""


def mark_unlisted_spaces(glyphs: list[Glyph], text_objects: list[int]) -> None:
    """Set `precedes_space` on the last glyph of each object that is followed by one without ink."""
    last_glyphs = {glyph.source: glyph for glyph in glyphs}
    for before, skipped in pairwise(text_objects):
        if skipped not in last_glyphs and before in last_glyphs and _is_space_after(before, skipped):
            last_glyphs[before].precedes_space = True


def _is_space_after(before: int, skipped: int) -> bool:
    """A blank object further left belongs to another line, such as an empty paragraph."""
    left, _, right, _ = bulk.object_bounds(skipped)
    if right - left >= _MAX_BLANK_WIDTH:
        return False
    text_left, _, text_right, _ = bulk.object_bounds(before)
    return left > (text_left + text_right) / 2
