"""Find text that is printed twice in one place. PDFium lists it once only if the copy follows at once."""

from collections import defaultdict
from itertools import groupby
from operator import attrgetter
from typing import Final

from parsegate_local.pdf.ink.glyphs import Glyph

_STEPS_PER_PT: Final = 10
"""Places that agree to a tenth of a point are the same, apart from rounding."""


def find_copies(glyphs: list[Glyph]) -> dict[int, int]:
    """Return each text object that repeats another exactly, with the object that it repeats.

    Only whole objects count, because two different texts in one place may share some letters.
    """
    by_source: defaultdict[int, list[Glyph]] = defaultdict(list)
    for source, group in groupby(glyphs, key=attrgetter("source")):
        by_source[source] += group
    by_place: defaultdict[tuple[int, int], list[list[Glyph]]] = defaultdict(list)
    for own in by_source.values():
        by_place[_place(own[0])].append(own)
    copies = {}
    for texts in by_place.values():
        if len(texts) == 1:
            continue
        originals: dict[object, int] = {}
        for own in texts:
            source = own[0].source
            original = originals.setdefault(_print_of(own), source)
            if original != source:
                copies[source] = original
    return copies


def without_copies(glyphs: list[Glyph], copies: dict[int, int]) -> list[Glyph]:
    """Return the glyphs, except those of the objects that `find_copies` found."""
    return [glyph for glyph in glyphs if glyph.source not in copies] if copies else glyphs


def _place(glyph: Glyph) -> tuple[int, int]:
    return round(_STEPS_PER_PT * glyph.start), round(_STEPS_PER_PT * glyph.baseline)


def _print_of(glyphs: list[Glyph]) -> object:
    """Return what a copy shares with its original."""
    style = glyphs[0].style
    text = "".join([glyph.text for glyph in glyphs])
    return text, style.font.name, style.size, style.angle, style.is_invisible, _place(glyphs[-1])
