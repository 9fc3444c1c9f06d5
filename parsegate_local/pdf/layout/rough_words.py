"""Prepare words whose places are only roughly known, because OCR found them."""

from collections.abc import Iterable
from dataclasses import replace
from statistics import median
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.words import ASCENT_EM, DESCENT_EM, Word
from parsegate_local.pdf.style import Font, Style
from parsegate_local.writing.clean_text import clean

_DESCENDERS: Final = frozenset("gjpqy(),;")
_SHORT: Final = frozenset("acemnorsuvwxzgpqy.,-:")
_X_HEIGHT_EM: Final = 0.5
_DEPTH_EM: Final = 0.2
"""The height of a small letter, and the depth of a descender, in a usual font."""
_MAX_SIZE_NOISE: Final = 0.25
"""As a share of the size. Estimates from the boxes of one text vary this much."""
_MAX_LINE_SHIFT_EM: Final = 0.6
"""A word whose baseline is further off begins another line."""


def words_from_boxes(texts: Iterable[tuple[str, Box]]) -> list[Word]:
    """Make words from texts with the boxes around their ink."""
    font = Font()
    words: list[Word] = []
    for raw, box in texts:
        text = " ".join(clean(raw).split())
        if not text or box.height <= 0:
            continue
        depth_em = _depth_em(text)
        size = size_of_word(text, box)
        style = Style(font, size)
        step = box.width / len(text)
        left = box.left
        for part in text.split(" "):
            right = left + step * len(part)
            words.append(Word(left, box.top, right, box.bottom, part, box.bottom - depth_em * size, style, len(words)))
            left = right + step
    return steady_words(words)


def size_of_word(text: str, box: Box) -> float:
    """Estimate the size of a Latin word's font from the box around its ink."""
    return box.height / (_depth_em(text) + (_X_HEIGHT_EM if _SHORT.issuperset(text) else ASCENT_EM))


def _depth_em(text: str) -> float:
    return _DEPTH_EM if _DESCENDERS.intersection(text) else 0.0


def steady_words(words: list[Word]) -> list[Word]:
    """Give the words of each line one size and baseline, so that noise is not taken for headings or superscripts."""
    usual_size = median([word.size for word in words] or [1.0])
    font = Font()
    steady: list[Word] = []
    for line in group_neighbours(words, _continues_line):
        size = median(word.size for word in line)
        if abs(size - usual_size) < _MAX_SIZE_NOISE * usual_size:
            size = usual_size
        baseline = median(word.baseline for word in line)
        style = Style(font, size)
        top = baseline - ASCENT_EM * size
        bottom = baseline + DESCENT_EM * size
        steady += (replace(word, top=top, bottom=bottom, baseline=baseline, style=style) for word in line)
    return steady


def _continues_line(last: Word, word: Word) -> bool:
    is_level = abs(word.baseline - last.baseline) < _MAX_LINE_SHIFT_EM * max(word.size, last.size)
    return is_level and word.left > last.left
