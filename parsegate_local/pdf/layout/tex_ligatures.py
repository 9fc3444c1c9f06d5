"""Repair the ligatures of TeX's text fonts that a program has mapped to signs, as in "e↵ective"."""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from itertools import product
from typing import Final

from parsegate_local.pdf.dictionary import guess_language, is_word
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.layout.words import Word

_LIGATURES: Final = {"↵": "ff", "✏": "ffl"}
_SIGNS: Final = "".join(_LIGATURES)
_SIGN: Final = re.compile(f"[{_SIGNS}]")
_LETTER: Final = "[A-Za-zÀ-ÖØ-öø-ɏ]"
"""Only Latin ones. Chinese puts the symbol of a key between its letters."""
_HEAD: Final = re.compile(rf"(?:({_LETTER}+)- )?({_LETTER}*)$")
_TAIL: Final = re.compile(rf"({_LETTER}*)(?:- ({_LETTER}+))?")
"""The letters before and after a sign, each with the part of the word that may be on another line."""
_MAX_WORD_LETTERS: Final = 40
_MIN_LIGATURE_HEIGHT_EM: Final = 0.66
"""An "f" is about 0.7 em tall. The arrow of a key is lower."""
_MAX_LIGATURE_ADVANCE_EM: Final = 0.9
"""The symbols of East Asian and emoji fonts may be tall too, but take a whole em."""


@dataclass(frozen=True, slots=True)
class _Sign:
    """A sign that follows a letter.

    Args:
        index: its place in the text of `word`.
        heads, tails: the letters before and after it: those in its own line, and those of the whole word.
    """

    word: Word
    index: int
    heads: tuple[str, str]
    tails: tuple[str, str]

    @property
    def is_between_letters(self) -> bool:
        return bool(self.tails[0])

    def makes_word(self, ligature: str, languages: Collection[str]) -> bool:
        spellings = [head + ligature + tail for head, tail in product(self.heads, self.tails)]
        return any(is_word(spelling, language) for spelling, language in product(spellings, languages))


def repair_ligatures(words: list[Word], glyphs: list[Glyph]) -> bool:
    """Replace each sign that stands for a ligature in a known word. Return False if an unknown word has such a sign.

    Args:
        words: those of a page, in the order of drawing.
        glyphs: those that the words are made of.
    """
    sign_glyphs = [glyph for glyph in glyphs if glyph.text in _LIGATURES]
    if not sign_glyphs:
        return True
    text = "".join(map(_with_space_before, words))
    languages = ("en", guess_language(Counter(text.lower().split())))
    signs = list(_find_signs(words, text))
    # At the end of a word, as in "du↵", a sign is the symbol of a key unless its font shows otherwise.
    ligature_fonts = {glyph.style.font for glyph in sign_glyphs if _looks_like_ligature(glyph)}
    ligature_fonts |= {sign.word.style.font for sign in signs if sign.is_between_letters}
    are_all_known = True
    # From the right, because a repair moves the letters after it.
    for sign in reversed(signs):
        word = sign.word
        if word.style.font not in ligature_fonts:
            continue
        ligature = _LIGATURES[word.text[sign.index]]
        if sign.makes_word(ligature, languages):
            word.text = word.text[: sign.index] + ligature + word.text[sign.index + 1 :]
        else:
            are_all_known = False
    return are_all_known


def _with_space_before(word: Word) -> str:
    return word.text if word.is_attached else f" {word.text}"


def _find_signs(words: list[Word], text: str) -> Iterator[_Sign]:
    """Yield the signs that follow a letter. `text` is all the words, joined."""
    end = 0
    for word in words:
        end += len(_with_space_before(word))
        for found in _SIGN.finditer(word.text):
            at = end - len(word.text) + found.start()
            head = _HEAD.search(text, max(at - _MAX_WORD_LETTERS, 0), at)
            tail = _TAIL.match(text, at + 1, at + _MAX_WORD_LETTERS)
            if head and head[0] and tail:
                heads = (head[2], "".join(head.groups("")))
                tails = (tail[1], "".join(tail.groups("")))
                yield _Sign(word, found.start(), heads, tails)


def _looks_like_ligature(glyph: Glyph) -> bool:
    size = glyph.style.size
    is_tall = glyph.baseline - glyph.top > _MIN_LIGATURE_HEIGHT_EM * size
    return is_tall and glyph.end - glyph.start < _MAX_LIGATURE_ADVANCE_EM * size
