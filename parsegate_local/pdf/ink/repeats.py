"""Restore the letters that PDFium takes for a second print of the one before, like the second "f" of an italic "ff"."""

from collections import defaultdict
from dataclasses import replace
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.glyphs import Glyph

_MAX_MISMATCH_SHARE: Final = 0.02
"""Of an object's width. A copy differs from its original only by rounding."""
_MIN_SHIFT_EM: Final = 0.15
"""A copy that is nearer is a shadow, or imitates bold type."""


def restore_repeats(glyphs: list[Glyph], text_objects: list[int]) -> list[Glyph]:
    """Return the glyphs, with a copy for each object that PDFium skipped although it stands beside its original."""
    listed = {glyph.source for glyph in glyphs}
    pairs = [
        (original, skipped)
        for original, skipped in pairwise(text_objects)
        if skipped not in listed and original in listed
    ]
    shifts = {original: (skipped, shift) for original, skipped in pairs if (shift := _shift(original, skipped))}
    if not shifts:
        return glyphs
    by_source: defaultdict[int, list[Glyph]] = defaultdict(list)
    for glyph in glyphs:
        by_source[glyph.source].append(glyph)
    restored: list[Glyph] = []
    for glyph in glyphs:
        is_after_copy = bool(restored) and restored[-1].source not in listed
        if is_after_copy:
            glyph.follows_space = False  # PDFium guessed it from the gap
        restored.append(glyph)
        if glyph.source in shifts and by_source[glyph.source] == [glyph]:
            source, share = shifts[glyph.source]
            if share * glyph.width >= _MIN_SHIFT_EM * glyph.style.size:
                restored.append(_moved(glyph, share * glyph.width, source))
    return restored


def _shift(original: int, skipped: int) -> float:
    """How far to the right the skipped object is, as a share of its width. 0 if it has another size."""
    left, bottom, right, top = bulk.object_bounds(skipped)
    if right - left <= 0 or top - bottom <= 0:
        return 0.0
    first_left, first_bottom, first_right, _ = bulk.object_bounds(original)
    mismatch = abs(first_right - first_left - right + left) + abs(first_bottom - bottom)
    return (left - first_left) / (right - left) if mismatch < _MAX_MISMATCH_SHARE * (right - left) else 0.0


def _moved(glyph: Glyph, shift: float, source: int) -> Glyph:
    return replace(
        glyph,
        left=glyph.left + shift,
        right=glyph.right + shift,
        start=glyph.start + shift,
        end=glyph.end + shift,
        source=source,
        follows_space=False,
    )
