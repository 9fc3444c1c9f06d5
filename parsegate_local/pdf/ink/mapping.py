"""Check that each glyph looks like the character that its font claims it to be.

Fonts often claim wrongly: "W" for the ligature "fi", "e" for "€", "4" for a tick. The result then passes as prose.
"""

import unicodedata
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from functools import cache
from itertools import islice
from math import floor
from typing import Final

from parsegate_local.pdf.dictionary import is_word
from parsegate_local.pdf.ink.glyphs import UNKNOWN, Glyph
from parsegate_local.pdf.ink.outlines import outline_shape
from parsegate_local.pdf.ink.picture import PagePicture
from parsegate_local.pdf.ink.shapes import (
    LATIN,
    LIGATURES,
    T_LIGATURES,
    Shape,
    known_shapes,
    shape_of,
    shapes_of,
    symbol_key,
)
from parsegate_local.pdf.ink.symbols import SIGNS, is_symbol
from parsegate_local.pdf.style import Font, Style

_MATCH: Final = 0.1
"""Shapes this close are the same character. This and the next five are values of `Shape.distance`."""
_ROUGH_MATCH: Final = 0.2
"""The same for a shape that its neighbours touch, or that is compared with letters set side by side."""
_OTHER_TYPEFACE: Final = 0.3
"""A character in another typeface is mostly closer than this."""
_SCRIPT_MATCH: Final = 0.4
"""A superscript has fewer pixels, so it is further from its known shapes."""
_LIGATURE_LEAD: Final = 0.15
"""A ligature must fit better than the claimed character by this much."""
_MAX_DISTANCE: Final = 0.8
"""No typeface draws a character further from its known shapes."""
_MIN_MATCHES_OF_TEXT_FONT: Final = 4
"""A font of symbols does not match this many different letters by chance."""
_MAX_SAMPLES: Final = 3
"""One print of a glyph may be spoilt by its neighbours or by rounding, but seldom three."""
_STEPS_PER_EM: Final = 100.0
"""Glyphs of one font and character count as the same if their sizes agree to a hundredth of an em."""
_STEP_OFFSET: Final = 0.37
"""Fonts measure in thousandths of an em. With this offset, none of those lies on the edge between two steps."""
_MAX_OVERLAP_EM: Final = 0.03
"""A neighbour that reaches further into a glyph's box changes its shape."""
_MIN_ASCENDER_EM: Final = 0.62
"""A ligature that begins with an "f" is taller than this. A bold "m" resembles "ffi", but is shorter."""
_MAX_WORD_LETTERS: Final = 20
"""Bounds the search for a word's ends in text without spaces."""
_MIN_WORD_GAP_EM: Final = 0.2
"""Kerning is less, and a space is mostly more."""
_MAX_CONTEXTS: Final = 10
"""Words enough to choose a ligature."""
_SENTENCE_MARKS: Final = frozenset(".,:;!?")
"""They belong after a small letter, and a heavy one roughly resembles "tt"."""
_BULLET_ASPECTS: Final = (0.6, 1.6)
"""Width by height. A bullet is about round, and a bar or a dash is not."""
_MIN_BULLET_TOP_EM: Final = 0.3
"""A lower spot is a full stop."""
_LOOK_ALIKES: Final = (
    *("1Ili|!ìíj][Jt", "0Oo", "2z", "uvU", "×xX", "µμ", "aα", "ßβB"),
    *("-–−_", "—–−_", "'’‘`´", '"”“', ",‚", "·•●■.", "~˜", "^ˆ", "°º"),
)
"""Within each group, typefaces differ more than the characters do."""
_STROKED: Final = str.maketrans("łŁđĐħıŋ", "lLdDhin")

_Key = tuple[str, str, float, float]


@dataclass(slots=True)
class FontChecker:
    """Checks the pages of one document, and remembers the glyphs that passed."""

    _passed: set[_Key] = field(default_factory=set)

    def find_wrong(self, glyphs: list[Glyph], picture: PagePicture) -> list[Glyph]:
        """Return the glyphs that may not be what they claim. Bullets, symbols and ligatures get their true text."""
        matches: Counter[Font] = Counter()
        unmatched = []
        for (font, key), indexes in _kinds(glyphs).items():
            text = glyphs[indexes[0]].text
            if key in self._passed or not _can_be_compared(text):
                shapes = None
            else:
                shapes = _unmatched_shapes(glyphs, indexes, picture)
            if shapes is None:
                matches[font] += text.isalnum()
                self._remember(key)
            else:
                unmatched.append((font, key, indexes, shapes))

        wrong: list[Glyph] = []
        for font, key, indexes, shapes in unmatched:
            samples = [glyphs[index] for index in indexes]
            is_text_font = matches[font] >= _MIN_MATCHES_OF_TEXT_FONT
            is_in_word = any(_is_in_word(glyphs, index) for index in indexes)
            if not is_in_word and _is_bullet(samples[0].text, shapes, is_text_font=is_text_font):
                _correct(samples, "•")
            elif _is_sign_of_symbol(samples[0], shapes):
                _correct(samples, SIGNS[samples[0].text])
            elif is_text_font and (ligatures := _possible_ligatures(glyphs, indexes, shapes)):
                _correct(samples, _likeliest_ligature(ligatures, glyphs, indexes, shapes))
                wrong += samples
            elif _is_plausible(samples[0], shapes, is_text_font=is_text_font):
                self._remember(key)
            else:
                wrong += samples
        return wrong

    def _remember(self, key: _Key) -> None:
        font_name = key[0]
        if font_name:
            self._passed.add(key)


def has_claimed_outline(glyph: Glyph) -> bool:
    """Whether a letter, digit or common sign looks right in its font. It needs no picture, so it may be turned."""
    if not _can_be_compared(glyph.text):
        return glyph.text.isalnum()
    shape = outline_shape(glyph)
    return shape is not None and _is_plausible(glyph, [shape], is_text_font=False)


def _kinds(glyphs: list[Glyph]) -> dict[tuple[Font, _Key], list[int]]:
    """Group the glyphs' indexes. Two glyphs of a font may claim the same character, so their sizes count too."""
    styled: defaultdict[tuple[Style, str, float, float], list[int]] = defaultdict(list)
    for index, glyph in enumerate(glyphs):
        style = glyph.style
        steps_per_pt = _STEPS_PER_EM / style.size
        width = floor(steps_per_pt * (glyph.right - glyph.left) + _STEP_OFFSET)
        height = floor(steps_per_pt * (glyph.bottom - glyph.top) + _STEP_OFFSET)
        styled[style, glyph.text, width, height].append(index)
    kinds: defaultdict[tuple[Font, _Key], list[int]] = defaultdict(list)
    for (style, text, width_steps, height_steps), indexes in styled.items():
        if not style.angle and not style.is_invisible:
            kinds[style.font, (style.font.name, text, width_steps, height_steps)] += indexes
    return kinds


@cache
def _can_be_compared(text: str) -> bool:
    """False for the scripts and signs that the standard fonts lack. A font that names these is rarely wrong."""
    if any(unicodedata.category(character)[0] in "CZ" or character == UNKNOWN for character in text):
        return True
    if len(text) > 1:
        return False
    base = unicodedata.normalize("NFD", text.translate(_STROKED))[0]
    # The rare Latin letters are where fonts put the ligatures "ti" and "tt".
    return text in LATIN or "\u0180" <= base <= "\u024f" or text in "ŌŦŧ"


def _unmatched_shapes(glyphs: list[Glyph], indexes: list[int], picture: PagePicture) -> list[Shape] | None:
    """Return None as soon as one clear look at the glyph matches its claim, and otherwise every clear look."""
    text = glyphs[indexes[0]].text
    clear = list(islice((index for index in indexes if not _is_crowded(glyphs, index)), _MAX_SAMPLES))
    shapes: list[Shape] = []
    for index in clear or indexes[:_MAX_SAMPLES]:
        glyph = glyphs[index]
        baseline_px = glyph.baseline * picture.scale - picture.pixels(glyph)[1]
        em_px = glyph.style.size * picture.scale
        if shape := shape_of(picture.crop(picture.text_ink, glyph), em_px=em_px, baseline_px=baseline_px):
            if _is_within(_MATCH if clear else _ROUGH_MATCH, shape, text):
                return None
            if clear:
                shapes.append(shape)
    if _is_t_ligature(glyphs, indexes, shapes):
        return shapes  # The font may have the claimed character too, in the same size.
    if alone := outline_shape(glyphs[indexes[0]]):
        if _is_within(_MATCH, alone, text):
            return None
        shapes.append(alone)
    return shapes


def _is_crowded(glyphs: list[Glyph], index: int) -> bool:
    glyph = glyphs[index]
    slack = _MAX_OVERLAP_EM * glyph.style.size
    neighbours = glyphs[max(index - 1, 0) : index + 2]
    return any(
        other.left < glyph.right - slack and glyph.left + slack < other.right and other.shares_row(glyph)
        for other in neighbours
        if other is not glyph
    )


def _is_within(distance: float, shape: Shape, text: str) -> bool:
    """Like `_distance`, but it stops at the first typeface that fits."""
    claims = (text, text.upper()) if text.islower() else (text,)
    return any(shape.distance(other) <= distance for claim in claims for other in shapes_of(claim))


def _distance(shapes: list[Shape], text: str) -> float:
    """How far the shapes are from the known shapes of a text. A small capital claims to be a lower-case letter."""
    known = shapes_of(text)
    if text.islower():
        known = known + shapes_of(text.upper())
    return min((shape.distance(other) for shape in shapes for other in known), default=2 * _MAX_DISTANCE)


def _is_in_word(glyphs: list[Glyph], index: int) -> bool:
    """Whether a glyph directly follows a letter or digit, as an apostrophe or a decimal point does."""
    return index > 0 and not glyphs[index].follows_space and glyphs[index - 1].text.isalnum()


def _is_bullet(text: str, shapes: list[Shape], *, is_text_font: bool) -> bool:
    """Whether it is a solid spot of about a letter's size, and unlike what it claims to be."""
    if not shapes or (is_text_font and text.isalnum()) or _distance(shapes, text) < _OTHER_TYPEFACE:
        return False
    narrowest, widest = _BULLET_ASPECTS
    return shapes[0].is_solid and narrowest < shapes[0].aspect < widest and shapes[0].top > _MIN_BULLET_TOP_EM


def _is_sign_of_symbol(glyph: Glyph, shapes: list[Shape]) -> bool:
    """Whether a private character looks like the sign that Symbol has for it. Some programs rename that font."""
    if glyph.text not in SIGNS:
        return False
    return _distance(shapes, symbol_key(glyph.text)) < (_MAX_DISTANCE if is_symbol(glyph.style.font) else _MATCH)


def _possible_ligatures(glyphs: list[Glyph], indexes: list[int], shapes: list[Shape]) -> tuple[str, ...]:
    """Return the ligatures that a glyph may be. There are none unless one fits it clearly better than its claim."""
    if _is_t_ligature(glyphs, indexes, shapes):
        return (*LIGATURES, *T_LIGATURES)
    return LIGATURES if _is_f_ligature(glyphs[indexes[0]].text, shapes) else ()


def _is_t_ligature(glyphs: list[Glyph], indexes: list[int], shapes: list[Shape]) -> bool:
    """Only a glyph that is out of place within a word counts, because an "n", a "u" or an "H" resembles "tt"."""
    text = glyphs[indexes[0]].text
    if (text.isascii() and text.islower()) or not any(_follows_small_letter(glyphs, index) for index in indexes):
        return False
    nearest = min(_distance(shapes, ligature) for ligature in T_LIGATURES)
    claimed = _distance(shapes, text)
    if nearest < _MATCH < claimed:
        return True
    return text not in _SENTENCE_MARKS and nearest < _ROUGH_MATCH and claimed - nearest > _LIGATURE_LEAD


def _follows_small_letter(glyphs: list[Glyph], index: int) -> bool:
    return not _begins_word(glyphs, index) and glyphs[index - 1].text.islower()


def _begins_word(glyphs: list[Glyph], index: int) -> bool:
    """PDFium reports no space where the font gives it another character, so the gap counts too."""
    glyph = glyphs[index]
    if index == 0 or glyph.follows_space:
        return True
    last = glyphs[index - 1]
    end = max(last.end, last.right)  # A ligature may get the room of the single letter that it claims to be.
    return glyph.start - end > _MIN_WORD_GAP_EM * glyph.style.size


def _is_f_ligature(text: str, shapes: list[Shape]) -> bool:
    if all(shape.top < _MIN_ASCENDER_EM for shape in shapes):
        return False
    nearest = min(_distance(shapes, ligature) for ligature in LIGATURES)
    return not text.isdigit() and nearest < _ROUGH_MATCH and _distance(shapes, text) - nearest > _LIGATURE_LEAD


def _likeliest_ligature(
    ligatures: tuple[str, ...], glyphs: list[Glyph], indexes: list[int], shapes: list[Shape]
) -> str:
    """They look much alike, so take the one that makes the most English words, or else keep the claim."""
    claim = glyphs[indexes[0]].text
    contexts = list(filter(any, (_letters_around(glyphs, index) for index in indexes[:_MAX_CONTEXTS])))

    def rank(ligature: str) -> tuple[int, float]:
        words = sum(is_word(before + ligature + after, "en") for before, after in contexts)
        return -words, _distance(shapes, ligature)

    best = min(ligatures, key=rank)
    word_count = -rank(best)[0]
    if best in LIGATURES and _is_f_ligature(claim, shapes):
        return best if word_count else claim  # Little else has such a shape, and the text may not be English.
    return best if 2 * word_count > len(contexts) else claim


def _letters_around(glyphs: list[Glyph], index: int) -> tuple[str, str]:
    first = last = index
    while first > max(index - _MAX_WORD_LETTERS, 0) and not _begins_word(glyphs, first):
        first -= 1
    while last + 1 < min(index + _MAX_WORD_LETTERS, len(glyphs)) and not _begins_word(glyphs, last + 1):
        last += 1
    before = "".join(glyph.text for glyph in glyphs[first:index] if glyph.text.isalpha())
    after = "".join(glyph.text for glyph in glyphs[index + 1 : last + 1] if glyph.text.isalpha())
    return before, after


def _is_plausible(glyph: Glyph, shapes: list[Shape], *, is_text_font: bool) -> bool:
    """Whether no other character explains the shape clearly better. A font with other matches gets more leeway."""
    text = glyph.text
    if not shapes:
        return is_text_font and text.isascii() and text.isprintable() and text != " "
    claimed = _distance(shapes, text)
    if is_text_font and (text.isalnum() or text in "®©") and glyph.is_raised:
        # The font itself may set it as a superscript.
        as_script = min((shape.unlikeness(known) for shape in shapes for known in shapes_of(text)), default=claimed)
        return as_script < min(_SCRIPT_MATCH, _distance(shapes, "°") + _MATCH / 2)
    if is_text_font and claimed < _OTHER_TYPEFACE:
        return text not in "eEC" or claimed < _distance(shapes, "€") + _MATCH
    if claimed > _MAX_DISTANCE:
        return False
    alike = [_distance(shapes, other) for group in _LOOK_ALIKES if text in group for other in group]
    nearest = min([claimed, *alike])
    max_lead = _OTHER_TYPEFACE if is_text_font else _MATCH
    if nearest < max_lead:
        return True  # not even a perfect rival would lead by enough
    return all(nearest - shapes[-1].distance(rival) < max_lead for rival in known_shapes())


def _correct(samples: list[Glyph], text: str) -> None:
    for glyph in samples:
        glyph.text = text
