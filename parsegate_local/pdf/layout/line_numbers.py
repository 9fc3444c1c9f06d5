"""Leave out the numbers that count the lines of a bill, a pleading or a manuscript.

Years, grades and the numbers of a list also count upwards beside the text, and deleting those loses content.
So numbers are left out silently only with proof, which is a sentence that runs on past one of them.

These rows prove line numbers. They are full, they end no clause, and the next one begins in lower case::

    7   The council shall keep a register of every allotment in the district, and
    8   the register shall remain available to the public at the office of the
    9   clerk on each day on which that office is open.

Shorter rows prove them only if they end within a word::

    1   The register shall remain avail-
    2   able to all the people in the dis-
    3   trict on each working day.

These rows prove nothing. The first two end a clause, and the next word would have fitted after the third::

    1   to keep the roof, the gutters and the outer walls in good repair at all times;
    2   to insure the building against fire, storm and flood for its full value;
    3   to pay the rates and taxes
    4   to let the tenant use the yard

This module judges one page alone. `numbered_margins` carries its proof to the pages that have none.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import groupby, pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.lines import Line, are_level, bands, is_spaced, line_of
from parsegate_local.pdf.layout.paragraphs import (
    begins_in_lower_case,
    ends_clause,
    have_one_size,
    right_edge,
    would_have_fitted,
)
from parsegate_local.pdf.layout.words import Word

_MIN_LINE_NUMBERS: Final = 3
"""Fewer numbers show no step that repeats."""
_MAX_NUMBER_DIGITS: Final = 4
"""A manuscript may count its lines into the thousands."""
MAX_SIZE_CHANGE_PT: Final = 1.0
"""The numbers of one stack have one size, apart from rounding."""
_MAX_STACKS: Final = 6
"""Bounds the work on a page of figures. Line numbers are among the leftmost stacks, or the only one."""
_LINE_NUMBER_STEPS: Final = frozenset({1, 5, 10})
_LINES_PER_EXCEPTION: Final = 8
"""One number in so many may be out of step or touch the text, as at a heading."""
_MAX_UNEVEN_PITCH_EM: Final = 0.2
"""The numbers on ruled paper are evenly spaced, apart from rounding."""
_MIN_RULED_LINES: Final = 10
"""A shorter, evenly spaced stack may be a list."""
_MIN_TYPED_LINES: Final = 10
"""A page of a transcript or a listing has more, and most typewritten lists have fewer."""
_MIN_EMPTY_ROWS: Final = 2
"""Ruled paper numbers its empty lines too. A single one may be a gap in a list."""
_MAX_ROWS_PER_NUMBER: Final = 1.3
"""Headings are often not counted. Numbered paragraphs have several rows for each number."""
_MIN_MID_SENTENCE_SHARE: Final = 0.25
"""Of the numbered lines. In prose, most lines begin in the middle of a sentence, and in a list almost none."""
_MAX_CELL_WORDS: Final = 3
"""A line with no more words may be a table's cell, whatever its first letter."""
_MIN_PROSE_CHARACTERS: Final = 60
"""The longest items of any list look full. A shorter row proves nothing, unless it ends within a word."""
_YEARS: Final = range(1800, 2101)
"""Few manuscripts count their lines this far, so these more likely belong to a chronology, and need more proof."""
_MIN_FULL_SHARE: Final = 2 / 3
"""Of the open rows. In prose nearly all are full, and in a list only the longest."""
_MIN_FIRST_WORDS: Final = 10
"""Many lists begin their lines with a number and a plain space, so it takes a long stack of those."""
_MIN_FULL_LINE_WORDS: Final = 8
"""With fewer, a numbered line may be an item of a list."""
_MIN_NUMBERS_IN_SENTENCES: Final = 2
"""A single one may be chance."""
_NUMBERED_LINE: Final = re.compile(rf"(\d{{1,{_MAX_NUMBER_DIGITS}}}) (.)")


@dataclass(frozen=True, slots=True)
class Proof:
    """Numbers that prose runs on past, from top to bottom.

    Args:
        text_size: that of the text beside them.
    """

    numbers: list[Word]
    step: int
    text_size: float


@dataclass(slots=True)
class LineNumbers:
    """What one page shows about its line numbers.

    Args:
        left_out: the numbers that are not part of its text, with or without proof.
        doubts: about the numbers for which the proof is lacking.
        typed: each stack beside monospaced rows, whether it is left out or not.
    """

    left_out: set[Word] = field(default_factory=set)
    proofs: list[Proof] = field(default_factory=list)
    doubts: set[Doubt] = field(default_factory=set)
    typed: list[list[Word]] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _OpenRow:
    """A row that ends no clause, above a numbered one that begins in lower case.

    If it is full, its sentence runs on, and the number interrupts it. Otherwise it is more likely an item of a list.
    """

    line: Line
    is_full: bool


@dataclass(slots=True)
class _Stack:
    """Numbers that stand below each other, and count upwards as line numbers do.

    Args:
        beside: the nearest line of text in each number's row. An empty row has no entry.
        others: all lines of the page but these numbers.
        is_ruled: it is on ruled paper, which also numbers empty lines.
    """

    numbers: list[Line]
    step: int
    beside: list[Line]
    others: list[Line]
    is_ruled: bool

    @property
    def words(self) -> list[Word]:
        return [word for number in self.numbers for word in number.words]

    @property
    def is_monospaced(self) -> bool:
        """Whether most of its rows are, as in a listing or a transcript."""
        return 2 * sum(line.is_monospaced for line in self.beside) > len(self.beside)

    @property
    def numbers_a_typed_page(self) -> bool:
        """Whether it counts many monospaced rows from 1, or is in other type, as beside a typeset listing.

        Any other typewritten column may be one of flats or parts.
        """
        if not self.is_monospaced or self.may_be_years:
            return False
        is_long = len(self.numbers) >= _MIN_TYPED_LINES
        is_smaller = median(line.size for line in self.beside) - self.numbers[0].size >= MAX_SIZE_CHANGE_PT
        has_own_font = not any(number.is_monospaced for number in self.numbers)
        return is_smaller or (int(self.numbers[0].text) == 1 and (is_long or has_own_font))

    @property
    def may_be_years(self) -> bool:
        return all(int(number.text) in _YEARS for number in self.numbers)

    @property
    def interrupts_prose(self) -> bool:
        """Whether its rows wrap as prose does, and several are long or end within a word."""
        open_rows = self._open_rows()
        interrupted = [row.line for row in open_rows if row.is_full]
        if len(interrupted) < _MIN_FULL_SHARE * len(open_rows):
            return False
        telling = set(filter(_ends_within_word, interrupted))
        if not self.may_be_years:
            telling.update(line for line in interrupted if len(line.text) >= _MIN_PROSE_CHARACTERS)
        return len(telling) >= _MIN_NUMBERS_IN_SENTENCES

    def as_proof(self) -> Proof:
        return Proof(self.words, self.step, median(line.size for line in self.beside))

    def hyphenated_rows(self) -> list[Line]:
        """Return the full rows whose last word goes on after one of the numbers."""
        return [row.line for row in self._open_rows() if row.is_full and _ends_within_word(row.line)]

    def _open_rows(self) -> list[_OpenRow]:
        rows = []
        for lower in filter(begins_in_lower_case, self.beside):
            column = [line for line in self.others if line.shares_column(lower)]
            upper = _line_above(lower, column)
            if upper is None or ends_clause(upper):
                continue
            right = right_edge([line for line in column if have_one_size(lower, line)])
            rows.append(_OpenRow(upper, is_full=not would_have_fitted(upper, lower, right)))
        return rows


def find_line_numbers(lines: list[Line], known: Collection[Word]) -> LineNumbers:
    """Find the numbers that count a page's lines.

    Args:
        known: those that other pages have proven. They are left out, and raise no doubt.
    """
    found = LineNumbers()
    for stack in _stacks_of_first_words(lines):
        found.proofs.append(stack.as_proof())
        found.left_out.update(stack.words)
    lines = without_words(lines, found.left_out)
    for stack in _counting_stacks([line for line in lines if is_number(line.text)], lines):
        if stack.is_monospaced:
            found.typed.append(stack.words)
        if stack.interrupts_prose:
            found.proofs.append(stack.as_proof())
            found.left_out.update(stack.words)
        elif stack.numbers_a_typed_page or all(word in known for word in stack.words):
            found.left_out.update(stack.words)
        elif stack.is_ruled:
            found.left_out.update(stack.words)
            found.doubts.add(Doubt.NUMBERS_LEFT_OUT)
        elif stack.hyphenated_rows():
            found.doubts.add(Doubt.NUMBERS_IN_TEXT)
    found.left_out.update(known)
    return found


def continued_numbers(page: LineNumbers, previous: LineNumbers) -> list[Word]:
    """Return the typewritten numbers of a page that go on counting the lines of the previous page."""
    counted = [stack for stack in previous.typed if previous.left_out.issuperset(stack)]
    next_numbers = {int(stack[-1].text) + 1 for stack in counted}
    return [word for stack in page.typed if int(stack[0].text) in next_numbers for word in stack]


def without_words(lines: list[Line], unwanted: set[Word]) -> list[Line]:
    """Return the lines without some words. A line is divided where one of them stood."""
    remaining = []
    for line in lines:
        if unwanted.isdisjoint(line.words):
            remaining.append(line)
            continue
        for is_unwanted, words in groupby(line.words, key=lambda word: word in unwanted):
            if not is_unwanted:
                remaining.append(line_of(words))
    return remaining


def is_number(text: str) -> bool:
    """Whether a text may be the number of a line."""
    return len(text) <= _MAX_NUMBER_DIGITS and text.isdecimal()


def has_line_numbers(lines: Sequence[Line]) -> bool:
    """Whether numbers that count the lines were left within a word, or in the middle of sentences."""
    count = 0
    for upper, lower in pairwise(lines):
        first = _NUMBERED_LINE.match(upper.text)
        second = _NUMBERED_LINE.match(lower.text)
        if not first or not second or int(second[1]) != int(first[1]) + 1 or not second[2].islower():
            continue
        if _ends_within_word(upper):
            return True
        count += len(upper.words) >= _MIN_FULL_LINE_WORDS and not ends_clause(upper)
    return count >= _MIN_NUMBERS_IN_SENTENCES


def _stacks_of_first_words(lines: list[Line]) -> Iterator[_Stack]:
    """Yield the line numbers that stand so close to the text that they are its first words, as in a bill of Congress.

    Before an indented line such a number stands apart, so one stack may have both kinds.
    """
    text_after_number = {line: line_of(line.words[1:]) for line in lines if _begins_with_number(line)}
    first_words = [line_of(line.words[:1]) for line in text_after_number]
    numbers = [*first_words, *(line for line in lines if is_number(line.text))]
    if not first_words or len(numbers) < _MIN_FIRST_WORDS:
        return
    divided = [*first_words, *(text_after_number.get(line, line) for line in lines)]
    for stack in _counting_stacks(numbers, divided):
        has_first_words = any(number in first_words for number in stack.numbers)
        if has_first_words and _counts_a_bill(stack):
            yield stack


def _counts_a_bill(stack: _Stack) -> bool:
    """Whether a long stack splits a word between two of its rows. The introduction of a list may end in a dash too."""
    if len(stack.numbers) < _MIN_FIRST_WORDS or stack.is_monospaced or stack.may_be_years:
        return False
    return any(are_level(row, number) for row in stack.hyphenated_rows() for number in stack.numbers)


def _begins_with_number(line: Line) -> bool:
    return len(line.words) > 1 and is_number(line.words[0].text) and is_spaced(*line.words[:2])


def _ends_within_word(line: Line) -> bool:
    """Whether a line ends in a syllable and a hyphen. A grade such as "B-" or "AA-" is no syllable."""
    letters = line.text[-3:-1]
    return line.text.endswith("-") and letters.isalpha() and letters[-1].islower()


def _counting_stacks(numbers: list[Line], lines: list[Line]) -> list[_Stack]:
    """Return the stacks of `numbers` that may count the other `lines`."""
    stacks = (_as_counting_stack(group, lines) for group in _below_each_other(numbers))
    return [stack for stack in stacks if stack is not None]


def _below_each_other(numbers: list[Line]) -> list[list[Line]]:
    """Group numbers that stand below each other, each group from top to bottom."""
    groups = group_neighbours(sorted(numbers, key=lambda number: number.left), _are_stacked)
    long_groups = [group for group in groups if len(group) >= _MIN_LINE_NUMBERS]
    return [sorted(group, key=lambda line: line.top) for group in long_groups[:_MAX_STACKS]]


def _are_stacked(last: Line, number: Line) -> bool:
    return number.left < last.right and abs(number.size - last.size) < MAX_SIZE_CHANGE_PT


def _as_counting_stack(numbers: list[Line], lines: list[Line]) -> _Stack | None:
    """Return the stack if it may count lines. Numbered paragraphs and notes count too, but each begins something."""
    steps = Counter(int(second.text) - int(first.text) for first, second in pairwise(numbers))
    max_exceptions = len(numbers) // _LINES_PER_EXCEPTION
    step, count = steps.most_common(1)[0]
    if step not in _LINE_NUMBER_STEPS or count < len(numbers) - 1 - max_exceptions:
        return None
    box = around(numbers)
    others = [line for line in lines if line not in numbers]
    level = [line for line in others if line.shares_row(box)]
    if sum(line.shares_column(box) for line in level) > max_exceptions:
        return None
    beside = [line for number in numbers if (line := _nearest(number, level)) is not None]
    pitches = sorted(second.baseline - first.baseline for first, second in pairwise(numbers))
    is_even = pitches[-1] - pitches[0] < _MAX_UNEVEN_PITCH_EM * numbers[0].size
    empty_rows = len(numbers) - len(beside)
    is_ruled = is_even and len(numbers) >= _MIN_RULED_LINES and empty_rows >= _MIN_EMPTY_ROWS
    mid_sentence = sum(line.text[0].islower() and len(line.words) > _MAX_CELL_WORDS for line in beside)
    has_every_line = step > 1 or len(bands(level)) <= _MAX_ROWS_PER_NUMBER * len(numbers) + 1 or is_even
    min_mid_sentence = max(_MIN_NUMBERS_IN_SENTENCES, _MIN_MID_SENTENCE_SHARE * len(numbers))
    is_in_prose = has_every_line and mid_sentence >= min_mid_sentence
    return _Stack(numbers, step, beside, others, is_ruled) if is_ruled or is_in_prose else None


def _nearest(number: Line, lines: list[Line]) -> Line | None:
    level = (line for line in lines if are_level(number, line))
    return min(level, key=lambda line: max(line.left - number.right, number.left - line.right), default=None)


def _line_above(lower: Line, column: list[Line]) -> Line | None:
    """Return the end of the row above a line."""
    above = [line for line in column if line.baseline < lower.top]
    if not above:
        return None
    nearest = max(above, key=lambda line: line.baseline)
    return max((line for line in above if are_level(line, nearest)), key=lambda line: line.right)
