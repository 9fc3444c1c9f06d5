"""Signs in a page's characters that it is not plain prose."""

import re
import unicodedata
from collections import Counter
from collections.abc import Sequence
from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.writing_systems import HAN, HANGUL, KANA, RIGHT_TO_LEFT

_UNDECODED: Final = re.compile(r"[\x00-\x08\x0e-\x1f\x80-\x9f\ue000-\uf8ff\ufffd\U000f0000-\U0010ffff]")
_MIXED_SCRIPTS: Final = re.compile(r"[a-z][\u0400-\u052f]|[\u0400-\u052f][a-z]")
"""A Cyrillic letter inside a Latin word, which is a font's wrong claim."""
_UNCHECKED_LETTER: Final = re.compile(
    r"[\u2e80-\u2eff]|[^\W\d\x00-\u052f\u1e00-\u2bff\u3200-\u33ff\ufb00-\ufb06\uff00-\uffef\U0001d400-\U0001d7ff"
    rf"{HAN}{KANA}{HANGUL}{RIGHT_TO_LEFT}]"
)
"""A letter of a script that `scripts/bench typeset` does not cover, or a radical that stands for an unknown ideograph.

It covers Latin, Greek, Cyrillic, Chinese, Japanese and Korean. Right-to-left text has a doubt of its own.
"""
_RARE_IDEOGRAPH: Final = re.compile("[\u3400-\u4dbf]")
"""Extension A, which everyday text does not use. Some Japanese files give their kana these values."""
_HANGUL_SYLLABLE: Final = re.compile("[\uac00-\ud7a3]")
_BULLET: Final = re.compile(r"^ *\S(?=\s)", re.M)
_MIN_LETTERS_TO_JUDGE: Final = 100
"""In a shorter text, the share of vowels varies too much."""
_VOWEL_SHARES: Final = (0.27, 0.65)
"""Languages in Latin script lie between about 0.35 and 0.55."""
_LOWER_CASE_WORD: Final = re.compile(r"(?<!\S)[a-z]{4,}(?!\S)")
_MAX_VOWELLESS_SHARE: Final = 0.1
_MAX_VOWELLESS_WORDS: Final = 2
"""Prose has a few words without vowels, like "html". Wrongly decoded text has many."""
_MAX_SYMBOLS_PER_LETTER: Final = 0.5
"""Even source code has fewer."""
_MIN_SYMBOLS_TO_JUDGE: Final = 10

_URL: Final = re.compile(r"(?<!\S)\S*[/?&]\w+=\S*")
_OPERATOR: Final = re.compile(r"[=±\u2200-\u22ff\u27c0-\u27ef\u2980-\u2aff]")
_RELATION: Final = re.compile(r"[→⇌]|" + _OPERATOR.pattern)
_MATH_LETTER: Final = re.compile(r"[\U0001d400-\U0001d7ff]")
_GREEK_WORD: Final = re.compile(r"[\u0370-\u03ff]+")
_LARGE_SYMBOL_FONT: Final = re.compile(r"CMEX|MathExtension|MTEX|MT-?Extra|txex", re.I)
_WORD: Final = re.compile(r"[^\W\d_]{4,}")
_MAX_MATH_SYMBOLS: Final = 4
"""Prose may have a few, as in "p = 0.05"."""
_MAX_EQUATION_WORDS: Final = 1
"""A line with an operator and more words is a sentence."""
_MAX_WORDED_EQUATION_TERMS: Final = 9
"""The length of a line such as "Net income = revenue - costs - taxes"."""

_BLANK: Final = re.compile(r"_{4,}|(?<=:) ?[.…]{6,}")
_CHECKBOX: Final = re.compile(r"[☐☑☒□❏❑]|\[[ xX]\]")


def is_garbled(text: str) -> bool:
    """Whether characters have no Unicode values, are of an unchecked script, or do not add up to a language."""
    if not text.strip() or _UNDECODED.search(text) or _MIXED_SCRIPTS.search(text) or _UNCHECKED_LETTER.search(text):
        return True
    if _RARE_IDEOGRAPH.search(text) or any(map(_is_rare_hangul, set(_HANGUL_SYLLABLE.findall(text)))):
        return True
    counts = Counter(unicodedata.normalize("NFD", text.lower()))
    letters = sum(count for character, count in counts.items() if character.isalpha())
    latin = sum(count for character, count in counts.items() if "a" <= character <= "z")
    if latin >= max(_MIN_LETTERS_TO_JUDGE, letters / 2):
        low, high = _VOWEL_SHARES
        if not low < sum(counts[vowel] for vowel in "aeiouy") / latin < high:
            return True
        words = set(_LOWER_CASE_WORD.findall(text))
        if sum(map(set("aeiouy").isdisjoint, words)) > max(_MAX_VOWELLESS_SHARE * len(words), _MAX_VOWELLESS_WORDS):
            return True
    symbols = sum(count for character, count in counts.items() if _is_symbol(character))
    return symbols >= max(_MAX_SYMBOLS_PER_LETTER * letters, _MIN_SYMBOLS_TO_JUDGE)


def has_formula(parts: Sequence[Block | Table]) -> bool:
    """Whether an equation stands on its own line, or the prose has more than a few mathematical symbols."""
    prose = [part for part in parts if not (isinstance(part, Block) and part.kind is Kind.CODE)]
    lines = [cell for part in prose for line in part.lines for cell in line.parts or [line]]
    fonts = {word.style.font.name for line in lines for word in line.words}
    if any(map(_LARGE_SYMBOL_FONT.search, fonts)):
        return True
    texts = [_URL.sub("", line.text) if "=" in line.text else line.text for line in lines]
    if any(map(_is_equation, texts)):
        return True
    text = _BULLET.sub("", "\n".join(texts))
    greek = [len(word) == 1 for word in _GREEK_WORD.findall(text)]
    variables = sum(greek) if 2 * sum(greek) > len(greek) else 0  # otherwise they are words of Greek
    return len(_OPERATOR.findall(text)) + len(_MATH_LETTER.findall(text)) + variables > _MAX_MATH_SYMBOLS


def has_blanks(text: str) -> bool:
    """Whether the page is a printed form, with several lines to write on or boxes to tick."""
    return len(_BLANK.findall(text)) + len(_CHECKBOX.findall(text)) > 1


def _is_rare_hangul(syllable: str) -> bool:
    """Whether it is outside the 2,350 syllables of everyday Korean, which take two bytes each in EUC-KR.

    Some versions of Word give common syllables the values of such neighbours, and no shape is compared for Korean.
    """
    return len(syllable.encode("euc_kr")) > 2


def _is_symbol(character: str) -> bool:
    """Anything but letters, digits, spaces, accents, and the punctuation that forms lines."""
    return unicodedata.category(character)[0] in "SP" and character not in ".,·…-_"


def _is_equation(line: str) -> bool:
    """Whether a line looks like an equation. An operator at the very start is a bullet or a footnote's mark."""
    if " = " in line and len(line.split()) <= _MAX_WORDED_EQUATION_TERMS and not line.endswith("."):
        return True
    return _RELATION.search(line, 1) is not None and len(_WORD.findall(line)) <= _MAX_EQUATION_WORDS
