"""Divide a page's words into phrases by their places alone, whatever cells or paragraphs they were put in."""

from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.layout.gaps import is_loose
from parsegate_local.pdf.layout.lines import Line, attach_markers, build_lines, join_scattered, line_of
from parsegate_local.pdf.layout.words import Word

_MAX_SPACE_EM: Final = 0.55
"""A wider gap divides two cells, unless the line is justified."""
_MAX_DIGIT_SPACE_EM: Final = 0.36
"""The space that groups the digits of 1 000 is no wider than a usual one."""
_MAX_MONOSPACED_SPACE_EM: Final = 0.9
"""One typed space is 0.6 em."""
_MIN_LONG_WIDTH_EM: Final = 10.0
"""The narrowest columns of a newspaper are wider."""
_MIN_LONG_WORDS: Final = 4
_MIN_UNSPACED_LETTERS: Final = 10
"""Of a long line in a script that has no spaces."""
_MIN_LOWER_CASE_SHARE: Final = 0.3
"""Of a sentence's words, also in German. A row of titles has fewer."""
_MAX_UNIT_LETTERS: Final = 3
"""A figure may have a short unit or currency, such as kg or USD."""


def lines_of(words: Iterable[Word]) -> list[Line]:
    """Return the lines, which end at every wide gap but the one after a bullet."""
    in_order = sorted(words, key=lambda word: word.order)
    return attach_markers(join_scattered(build_lines(in_order)))


def words_of(lines: Iterable[Line]) -> list[Word]:
    return [word for line in lines for word in line.words]


def phrases_of(lines: Iterable[Line]) -> list[Line]:
    """Divide lines at the narrower gaps too, which may be between the cells of a crowded table."""
    phrases: list[Line] = []
    for line in lines:
        groups = [[line.words[0]]]
        for last, word in pairwise(line.words):
            is_after_marker = last.left < line.text_left
            if not is_after_marker and word.left - last.right > _widest_space(last, word) * line.size:
                groups.append([])
            groups[-1].append(word)
        phrases += map(line_of, groups)
    return phrases


def cells_of(lines: Iterable[Line]) -> list[Line]:
    """Divide a table's lines into the texts that each need a place of their own."""
    cells = []
    for line in lines:
        unmarked = line_of(line.words)  # A dash or number before a text may be a cell, and not its bullet.
        cells += [line] if _is_justified(line) else phrases_of([unmarked])
    return cells


def _is_justified(line: Line) -> bool:
    lower_case = sum(word.text.islower() for word in line.words)
    is_sentence = is_long(line) and lower_case >= _MIN_LOWER_CASE_SHARE * len(line.words)
    return is_sentence and not line.marker and is_loose(line)


def _widest_space(last: Word, word: Word) -> float:
    if last.style.font.is_monospaced and word.style.font.is_monospaced:
        return _MAX_MONOSPACED_SPACE_EM
    if last.text[-1].isdigit() and word.text[0].isdigit():
        return _MAX_DIGIT_SPACE_EM
    return _MAX_SPACE_EM


def is_amount(line: Line) -> bool:
    """Whether a line is a number, perhaps with signs and a unit."""
    digits = sum(map(str.isdigit, line.text))
    letters = sum(map(str.isalpha, line.text))
    return digits > 0 and letters <= min(digits, _MAX_UNIT_LETTERS)


def is_long(line: Line) -> bool:
    """Whether a line has enough words to be one of a paragraph."""
    letters = [character for character in line.text if character.isalpha()]
    if line.width < _MIN_LONG_WIDTH_EM * line.size or 2 * len(letters) < len(line.text):
        return False
    caseless = sum(letter.lower() == letter.upper() for letter in letters)
    return len(line.text.split()) >= _MIN_LONG_WORDS or caseless >= _MIN_UNSPACED_LETTERS


def covered(line: Line, others: Sequence[Line]) -> int:
    """Count the other lines that a line stands above or below."""
    return sum(map(line.shares_column, others))
