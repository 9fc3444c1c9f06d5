"""Find the small fractions that touch a whole number, so that 1 1/2 is not written as 11/2."""

import re
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.layout.lines import is_spaced
from parsegate_local.pdf.layout.words import Word

_FRACTION: Final = re.compile(r"([0-9]{1,2})[/⁄∕]([0-9]{1,3})(?![0-9/])")
_MAX_FRACTION_WORDS: Final = 3
"""The numerator, the slash and the denominator may each have a style of their own."""
_MAX_SMALL_RATIO: Final = 0.9
_MIN_SHIFT_EM: Final = 0.08
"""Digits that are further off the baseline of the whole number are raised or lowered."""


def find_fractions(words: list[Word]) -> list[list[Word]]:
    """Return the words of each fraction in a line that follows a digit without a space."""
    fractions = []
    for index, (whole, word) in enumerate(pairwise(words), 1):
        if whole.text[-1].isdecimal() and word.text[0].isdecimal() and not is_spaced(whole, word):
            fraction = _fraction_at_start(words[index : index + _MAX_FRACTION_WORDS])
            if fraction and _is_set_as_fraction(whole, fraction[0], fraction[-1]):
                fractions.append(fraction)
    return fractions


def _fraction_at_start(words: list[Word]) -> list[Word]:
    """Return the first words if they spell a fraction below 1, and otherwise none."""
    text = ""
    for count, word in enumerate(words, 1):
        text += word.text
        if found := _FRACTION.match(text):
            return words[:count] if int(found[1]) < int(found[2]) else []
    return []


def _is_set_as_fraction(whole: Word, numerator: Word, denominator: Word) -> bool:
    """Whether it is small, and neither an exponent nor an index. A font's own small digits have the usual size."""
    shift = _MIN_SHIFT_EM * whole.size
    is_exponent = denominator.baseline < whole.baseline - shift
    is_index = numerator.baseline > whole.baseline + shift
    is_small = max(numerator.size, denominator.size) < _MAX_SMALL_RATIO * whole.size
    has_own_digits = numerator.style is whole.style and numerator.baseline < whole.baseline - shift
    return (is_small or (has_own_digits and "⁄" in denominator.text)) and not is_exponent and not is_index
