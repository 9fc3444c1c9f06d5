"""Join glyphs into words."""

import unicodedata
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import filterfalse, pairwise
from math import isclose
from statistics import median
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.glyphs import UNKNOWN, Glyph
from parsegate_local.pdf.layout.narrow_spaces import find_narrow_spaces
from parsegate_local.pdf.layout.spaces import Spacing, find_spaces, omits_space_characters
from parsegate_local.pdf.style import Colour, Font, HeadingTag, Style
from parsegate_local.pdf.writing_systems import is_east_asian, is_unspaced, without_radicals
from parsegate_local.writing.clean_text import clean

ASCENT_EM: Final = 0.7
DESCENT_EM: Final = 0.15
"""A word's box reaches this far above and below its baseline, so that the boxes of tight lines do not touch."""
HYPHENS: Final = ("-", "\u2010")
PLAIN_HYPHEN: Final = "plain"
SCATTERED_HYPHEN: Final = "scattered"
UNICODE_HYPHEN: Final = "U+2010"
_RAISE_EM: Final = 0.35
"""The usual height of a superscript, given to a digit that its font raises."""
_MAX_RUN_SHIFT_EM: Final = 0.7
"""A superscript or subscript is closer to the baseline of its run, and the next line is further away."""
_MAX_BACKSTEP_EM: Final = 0.1
"""An accent or a kerned sign may begin this far before the glyph that is drawn before it."""
_MAX_BASELINE_NOISE_EM: Final = 0.05
_MAX_ACCENT_SHIFT_EM: Final = 0.4
"""TeX raises the accent of a capital by a quarter of an em."""
_MIN_MONOSPACED_WIDTH_EM: Final = 0.45
_MAX_MONOSPACED_NOISE_EM: Final = 0.02
"""The letters of a monospaced font are 0.5 to 0.6 em wide, and equal up to rounding."""
_MAX_WIDTH_ERROR: Final = 0.005
"""As a share of a glyph's width. Programs round it by less."""
_MIN_SLANT_EXCESS_EM: Final = 0.08
"""If most glyphs overlap the next by more than this, that is their slant. Kerning affects only a few."""
_MAX_SPREAD_EM: Final = 3.0
"""Letters that are further apart are the cells of a table."""
_MAX_PADDING_EM: Final = 0.3
"""The extra room before a Latin word."""
_ACCENTS: Final = {
    "`": "\u0300",
    "´": "\u0301",
    "ˆ": "\u0302",
    "˜": "\u0303",
    "¯": "\u0304",
    "˘": "\u0306",
    "˙": "\u0307",
    "¨": "\u0308",
    "˚": "\u030a",
    "˝": "\u030b",
    "ˇ": "\u030c",
    "¸": "\u0327",
    "˛": "\u0328",
}
_NARROW: Final = frozenset("il.,")
_WIDE: Final = frozenset("nuomNO")
_ACCENT_REACH: Final = 120
"""In glyphs: the length of a long line."""
_DOTTED: Final = str.maketrans("ıȷ", "ij")


@dataclass(slots=True, eq=False)
class Word(Box):
    """A word, or the part of one that has a single style. The box is the room that it takes in its line.

    Args:
        order: its place in the order of drawing.
        is_attached: whether it continues the word that was drawn before it, without a space.
        precedes_space: the file has a space character after it.
        hyphen_form: how its last hyphen is drawn, if it has one: `PLAIN_HYPHEN`, or a name for another way.
        is_unsure: it begins a line in which some gap may or may not be a space.
        source: that of its first glyph.
        narrow_parts: its text, divided at narrow spaces. The first part is empty if one stands before the word.
    """

    text: str
    baseline: float
    style: Style
    order: int
    is_attached: bool = False
    is_struck: bool = False
    precedes_space: bool = False
    hyphen_form: str = ""
    is_unsure: bool = False
    source: int = 0
    colour: Colour | None = None
    is_underlined: bool = False
    heading_tag: HeadingTag | None = None
    narrow_parts: tuple[str, ...] = ()

    @property
    def size(self) -> float:
        return self.style.size

    @property
    def written_parts(self) -> tuple[str, ...]:
        """Its `narrow_parts`, or its whole text if it has none or was given another text since."""
        if self.narrow_parts and "".join(self.narrow_parts) == self.text:
            return self.narrow_parts
        return (self.text,)


def build_words(glyphs: list[Glyph]) -> list[Word]:
    """Return the words of upright glyphs, in the order of drawing."""
    words: list[Word] = []
    glyphs = _with_accents_combined(glyphs)
    _find_monospaced_fonts(glyphs)
    _remove_slant(glyphs)
    has_only_gaps = omits_space_characters(glyphs)
    runs = [(run, find_spaces(run, has_only_gaps=has_only_gaps)) for run in _runs(glyphs)]
    narrow_spaces = find_narrow_spaces(runs)
    for run, spacing in runs:
        first_word = len(words)
        for start, end in pairwise(_word_bounds(run, spacing)):
            is_attached = start > 0 and start not in spacing.spaces
            word = _word(run[start:end], len(words), is_attached=is_attached)
            if spacing.overruled:
                word.narrow_parts = _divide_text(run[start:end], narrow_spaces)
            words.append(word)
        words[first_word].is_unsure = spacing.is_unsure
    _join_spread_letters(words)
    for word, text in zip(words, without_radicals([word.text for word in words]), strict=True):
        word.text = text
    return [word for word in words if word.text]


def _word_bounds(run: list[Glyph], spacing: Spacing) -> list[int]:
    """Return the index at which each word of a run begins, and then the run's length."""
    bounds = [0]
    for index, (last, glyph) in enumerate(pairwise(run), 1):
        if index in spacing.spaces or not _look_alike(last, glyph):
            bounds.append(index)
    return [*bounds, len(run)]


def _divide_text(glyphs: list[Glyph], narrow_spaces: set[Glyph]) -> tuple[str, ...]:
    parts = [""]
    for glyph in glyphs:
        if glyph in narrow_spaces:
            parts.append("")
        parts[-1] += glyph.text
    return tuple(map(clean, parts))


def _join_spread_letters(words: list[Word]) -> None:
    """Join Chinese or Japanese letters that are spread evenly over a title or a loose line."""
    for first, second, third in zip(words, words[1:], words[2:], strict=False):
        if len(first.text) == len(second.text) == 1 and is_unspaced(first.text, second.text):
            gap = (second.left - first.right) / first.size
            next_gap = (third.left - second.right) / first.size
            if 0 < gap < _MAX_SPREAD_EM and abs(next_gap - gap) < _MAX_PADDING_EM:
                second.is_attached |= not first.precedes_space
                third.is_attached |= not second.precedes_space


def _remove_slant(glyphs: list[Glyph]) -> None:
    """Narrow the glyphs that are slanted by their matrix. PDFium widens their room by the slant, which hides spaces."""
    slanted: defaultdict[tuple[str, float], list[Glyph]] = defaultdict(list)
    for glyph in glyphs:
        if glyph.style.is_italic:
            slanted[glyph.style.font.name, glyph.style.size].append(glyph)
    for (_, size), own in slanted.items():
        overlaps = [last.end - glyph.start for last, glyph in pairwise(own) if last.start < glyph.start < last.end]
        if 2 * len(overlaps) > len(own) and (excess := median(overlaps)) > _MIN_SLANT_EXCESS_EM * size:
            for glyph in filterfalse(_fills_its_square, own):
                glyph.end = max(glyph.end - excess, (glyph.start + glyph.end) / 2)


def _fills_its_square(glyph: Glyph) -> bool:
    """Whether an East Asian letter is exactly an em wide, which shows that its room was not widened."""
    return is_east_asian(glyph.text) and isclose(glyph.end - glyph.start, glyph.style.size, rel_tol=_MAX_WIDTH_ERROR)


def _runs(glyphs: list[Glyph]) -> Iterator[list[Glyph]]:
    """Yield glyphs that follow each other along one line."""
    start = 0
    for index, (last, glyph) in enumerate(pairwise(glyphs), 1):
        size = last.style.size
        is_level = abs(glyph.baseline - last.baseline) < _MAX_RUN_SHIFT_EM * size
        if not (is_level and last.start - _MAX_BACKSTEP_EM * size <= glyph.start < last.end + size):
            yield glyphs[start:index]
            start = index
    if glyphs:
        yield glyphs[start:]


def _look_alike(first: Glyph, second: Glyph) -> bool:
    if first.style is not second.style or first.is_struck != second.is_struck:
        return False
    shift = first.baseline - second.baseline
    if shift and abs(shift) > _MAX_BASELINE_NOISE_EM * first.style.size:
        return False
    return not (first.text.isdecimal() or second.text.isdecimal()) or _is_superior(first) == _is_superior(second)


def _is_superior(glyph: Glyph) -> bool:
    """Whether the font has this digit as a superscript, although it stands on the baseline."""
    return glyph.text.isdecimal() and glyph.is_raised


def _word(glyphs: list[Glyph], order: int, *, is_attached: bool) -> Word:
    first = glyphs[0]
    size = first.style.size
    baseline = first.baseline
    if _is_superior(first):
        baseline -= _RAISE_EM * size
    text = clean("".join([glyph.text for glyph in glyphs]).replace(" ", UNKNOWN))
    return Word(
        left=first.start,
        top=baseline - ASCENT_EM * size,
        right=max(glyphs[-1].end, first.start),
        bottom=baseline + DESCENT_EM * size,
        text=text,
        baseline=baseline,
        style=first.style,
        order=order,
        is_attached=is_attached,
        is_struck=first.is_struck,
        precedes_space=glyphs[-1].precedes_space,
        hyphen_form=_hyphen_form(glyphs) if "-" in text or "\u2010" in text else "",
        source=first.source,
    )


def _hyphen_form(glyphs: list[Glyph]) -> str:
    """A program that hyphenates often adds another character than the author's, or draws it apart from the word."""
    index = max((index for index, glyph in enumerate(glyphs) if glyph.text in HYPHENS), default=0)
    hyphen = glyphs[index]
    if hyphen.text == HYPHENS[1]:
        return UNICODE_HYPHEN
    neighbours = glyphs[index - 1 : index] if index else glyphs[1:2]
    if any(glyph.source == hyphen.source for glyph in neighbours):
        return PLAIN_HYPHEN
    # A hyphen of its own says nothing in a word that is drawn in several pieces anyway.
    return "apart" if len({glyph.source for glyph in glyphs[:index]}) <= 1 else SCATTERED_HYPHEN


def _with_accents_combined(glyphs: list[Glyph]) -> list[Glyph]:
    """TeX and others print an accent as a glyph of its own, which PDFium lists somewhere in the same line."""
    accents = set(filter(_is_accent, {glyph.text for glyph in glyphs}))
    if not accents:
        return glyphs
    combined = set()
    for index, accent in enumerate(glyphs):
        if accent.text not in accents:
            continue
        nearby = glyphs[max(index - _ACCENT_REACH, 0) : index + _ACCENT_REACH]
        letter = next((glyph for glyph in nearby if _carries(glyph, accent)), None)
        if letter is not None:
            mark = _ACCENTS.get(accent.text, accent.text)
            letter.text = unicodedata.normalize("NFC", letter.text.translate(_DOTTED) + mark)
            is_next = index + 1 < len(glyphs) and glyphs[index + 1] is letter
            if is_next:
                letter.follows_space = accent.follows_space
            letter.precedes_space |= accent.precedes_space and index > 0 and glyphs[index - 1] is letter
            combined.add(accent)
    return [glyph for glyph in glyphs if glyph not in combined] if combined else glyphs


def _is_accent(text: str) -> bool:
    return text in _ACCENTS or "\u0300" <= text <= "\u036f"


def _carries(letter: Glyph, accent: Glyph) -> bool:
    is_near = abs(letter.baseline - accent.baseline) < _MAX_ACCENT_SHIFT_EM * letter.style.size
    return (
        is_near and letter.start < accent.centre < letter.end and letter.text.isalpha() and letter.text not in _ACCENTS
    )


def _find_monospaced_fonts(glyphs: list[Glyph]) -> None:
    """Mark the fonts in which narrow and wide letters take the same room."""
    narrow: dict[Font, float] = {}
    wide: dict[Font, float] = {}
    for glyph in glyphs:
        if glyph.text in _NARROW:
            narrow[glyph.style.font] = (glyph.end - glyph.start) / glyph.style.size
        elif glyph.text in _WIDE:
            wide[glyph.style.font] = (glyph.end - glyph.start) / glyph.style.size
    for font, width in narrow.items():
        if font in wide:
            is_even = abs(width - wide[font]) < _MAX_MONOSPACED_NOISE_EM
            font.is_monospaced = is_even and width > _MIN_MONOSPACED_WIDTH_EM
