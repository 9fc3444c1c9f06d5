"""Restore rows of dots, as in a table of contents. Tesseract reads them as "...cece eee", with no confidence."""

from dataclasses import replace
from itertools import groupby
from typing import Final

from parsegate_local.pdf.ocr.reading import SURE_CONFIDENCE, ReadLine, ReadWord

_LEADER: Final = "...."
_MISREAD_DOTS: Final = frozenset(".:,-cesno026")
_MIN_DOTS_SHARE: Final = 0.75
"""A few dots become any other letter."""
_MIN_CHARACTERS: Final = 8
"""Fewer may be a word before an ellipsis."""
_MAX_DOT_HEIGHT: Final = 0.25
"""As a share of the line's size. The lowest letters have 0.45."""


def restore_leaders(line: ReadLine) -> None:
    """Replace each stretch of unsure words that stands for a row of dots."""
    words: list[ReadWord] = []
    for is_sure, group in groupby(line.words, key=lambda word: word.confidence >= SURE_CONFIDENCE):
        stretch = list(group)
        words += stretch if is_sure else _restored(stretch, line.size)
    line.words = words


def _restored(stretch: list[ReadWord], size: float) -> list[ReadWord]:
    """The words before the first dot are the end of the entry's title."""
    start = next((index for index, word in enumerate(stretch) if "." in word.text or _is_flat(word, size)), None)
    if start is None:
        return stretch
    first = stretch[start]
    title = "" if _is_flat(first, size) else first.text.partition(".")[0]
    if _MISREAD_DOTS.issuperset(title):
        title = ""
    rest = "".join(word.text for word in stretch[start:]).removeprefix(title)
    has_dots = ".." in rest or any(_is_flat(word, size) for word in stretch)
    dots = sum(character in _MISREAD_DOTS for character in rest)
    if not has_dots or len(rest) < _MIN_CHARACTERS or dots < _MIN_DOTS_SHARE * len(rest):
        return stretch
    digits = [character for character in rest if character.isdecimal()]
    if len(digits) > len(rest) / 2 or not _MISREAD_DOTS.issuperset(digits):
        return stretch  # it has a real number
    leader = replace(first, text=title + _LEADER, right=stretch[-1].right, confidence=SURE_CONFIDENCE)
    return [*stretch[:start], leader]


def _is_flat(word: ReadWord, size: float) -> bool:
    return word.height < _MAX_DOT_HEIGHT * size
