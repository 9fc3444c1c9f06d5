"""Tell the spaces between the cells of a crowded table from those within a cell, by the other rows."""

from __future__ import annotations

import re
from bisect import bisect
from collections import Counter
from collections.abc import Collection
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.layout.gaps import is_loose
from parsegate_local.pdf.layout.lines import Line, is_spaced, level_groups, line_of
from parsegate_local.pdf.layout.words import Word
from parsegate_local.pdf.tables.phrases import is_long, phrases_of, words_of

_MIN_LOWER_CASE_SHARE: Final = 0.3
"""Of a sentence's words, also in German. A row of titles has fewer."""
_MAX_CROSSING_SHARE: Final = 0.2
"""Of the rows. Titles and notes run across the space between two columns."""
_MIN_FLUSH_WORDS: Final = 3
"""Two rows often line up by chance."""
_FLUSH_STEP_PT: Final = 0.4
_MAX_USUAL_SPACE_EM: Final = 0.34
"""The widest space of the common proportional fonts is a third of an em."""
_MAX_NOISE_EM: Final = 0.05
"""The spaces of one sentence are equal, up to rounding."""
_GROUPED_DIGITS: Final = re.compile(r"\D*\d{1,3} \d{3}(?!\d).*")


def cells_of(lines: Collection[Line]) -> list[Line]:
    """Divide a table's lines into the texts that each need a place of their own."""
    columns = _Columns(lines)
    cells = []
    for line in lines:
        unmarked = line_of(line.words)  # A dash or number before a text may be a cell, and not its bullet.
        phrases = [line] if _is_justified(line) else phrases_of([unmarked])
        for phrase in phrases:
            cells += columns.divide(phrase)
    return cells


def _is_justified(line: Line) -> bool:
    return not line.marker and _is_sentence(line) and is_loose(line)


def _is_sentence(line: Line) -> bool:
    lower_case = sum(word.text.islower() for word in line.words)
    return is_long(line) and lower_case >= _MIN_LOWER_CASE_SHARE * len(line.words)


def _step(place: float) -> int:
    return round(place / _FLUSH_STEP_PT)


class _Columns:
    """Where the words of a table begin and end."""

    def __init__(self, lines: Collection[Line]) -> None:
        words = words_of(lines)
        self._row_count = len(level_groups(lines))
        self._lefts = sorted(word.left for word in words)
        self._rights = sorted(word.right for word in words)
        # A text that is repeated in every row lines up with itself, so it counts once.
        self._flush_lefts = Counter(step for step, _ in {(_step(word.left), word.text) for word in words})
        self._flush_rights = Counter(step for step, _ in {(_step(word.right), word.text) for word in words})

    def divide(self, phrase: Line) -> list[Line]:
        """Divide a phrase at each space that is between two columns."""
        spaces = [word.left - last.right for last, word in pairwise(phrase.words) if is_spaced(last, word)]
        if _is_sentence(phrase) and max(spaces, default=0.0) - min(spaces, default=0.0) < _MAX_NOISE_EM * phrase.size:
            return [phrase]
        groups = [[phrase.words[0]]]
        for last, word in pairwise(phrase.words):
            if self._is_border(last, word):
                groups.append([])
            groups[-1].append(word)
        return list(map(line_of, groups))

    def _is_border(self, last: Word, word: Word) -> bool:
        are_words = any(map(str.isalnum, last.text)) and any(map(str.isalnum, word.text))
        if not are_words or not is_spaced(last, word) or _GROUPED_DIGITS.fullmatch(f"{last.text} {word.text}"):
            return False
        middle = (last.right + word.left) / 2
        crossing = bisect(self._lefts, middle) - bisect(self._rights, middle)
        flush = max(self._flush_lefts[_step(word.left)], self._flush_rights[_step(last.right)])
        is_wide = word.left - last.right > _MAX_USUAL_SPACE_EM * word.size and not word.style.font.is_monospaced
        return crossing <= _MAX_CROSSING_SHARE * self._row_count and (is_wide or flush >= _MIN_FLUSH_WORDS)
