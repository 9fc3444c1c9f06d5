"""Find the line numbers of pages that have no proof of their own, such as a title page, by the proof of other pages.

A numbered margin is a place and a type size at which several pages prove line numbers.
That place alone proves nothing, because the numbers of a list, of verses or of footnotes may stand there too.
So a page's numbers must also continue the count of a proven page, or begin again as the proven pages do.

For example, pages 2 and 3 prove the line numbers 4 to 33, and two other pages have numbers in that margin:

    page 1, a title       1 to 3    left out, because page 2 continues their count
    page 4, an exhibit    1 to 4    kept, because they do not continue from 33, and no proven page begins with 1
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.line_numbers import MAX_SIZE_CHANGE_PT, Proof, is_number
from parsegate_local.pdf.layout.words import Word

_MIN_PROVEN_PAGES: Final = 2
"""A single page may be a list that only looks like prose."""
_MAX_PAGE_DISTANCE: Final = 2
"""A count goes on past a page that a figure fills. After more pages, the next number may be chance."""
_MAX_HEIGHT_CHANGE_PT: Final = 1.0
"""Programs round the same baseline differently from page to page."""


@dataclass(slots=True, eq=False)
class _Margin:
    """A place and a type size at which pages prove line numbers.

    Args:
        proofs: by the number of their page.
    """

    place: Box
    size: float
    step: int
    proofs: dict[int, Proof]

    def holds(self, word: Word) -> bool:
        return word.shares_column(self.place) and _are_one_size(word.size, self.size)

    @property
    def has_size_of_text(self) -> bool:
        """Whether its numbers are as large as their text, as those of a list are."""
        return any(_are_one_size(proof.text_size, self.size) for proof in self.proofs.values())

    @property
    def first_numbers(self) -> set[int]:
        """The numbers with which several of the proven pages begin. A count that runs through them has none."""
        firsts = Counter(int(proof.numbers[0].text) for proof in self.proofs.values())
        return {number for number, pages in firsts.items() if pages >= _MIN_PROVEN_PAGES}


@dataclass(frozen=True, slots=True)
class _Candidates:
    """The numbers that one page has in a numbered margin, from top to bottom."""

    page: int
    margin: _Margin
    numbers: list[Word]

    @property
    def is_proven(self) -> bool:
        return self.page in self.margin.proofs

    @property
    def has_first_number(self) -> bool:
        """Whether they begin with the same number as several proven pages."""
        return int(self.numbers[0].text) in self.margin.first_numbers

    @property
    def is_restart(self) -> bool:
        """Whether they begin again as the proven pages do. Any list counts by one, and a single number has no step."""
        goes_by_larger_step = self.margin.step > 1 and len(self.numbers) > 1
        is_repeated = any(map(self._is_repeat_of, self.margin.proofs.values()))
        return self.has_first_number and (goes_by_larger_step or is_repeated)

    def is_continuation_of(self, earlier: _Candidates) -> bool:
        """Whether they go on with its count. Where the pages begin again, a count ends with its page."""
        if earlier.has_first_number or self.page - earlier.page > _MAX_PAGE_DISTANCE:
            return False
        return int(self.numbers[0].text) == int(earlier.numbers[-1].text) + earlier.margin.step

    def _is_repeat_of(self, proof: Proof) -> bool:
        """Whether a proven page has these numbers at the same heights. Fewer in the size of the text may be a list."""
        if self.margin.has_size_of_text and len(self.numbers) < len(proof.numbers):
            return False
        return all(any(_are_alike(number, proven) for proven in proof.numbers) for number in self.numbers)


def find_margin_numbers(pages: Mapping[int, tuple[list[Word], list[Proof]]]) -> dict[int, list[Word]]:
    """Return the line numbers of each page that has some in a numbered margin.

    Args:
        pages: the words and the proofs of each page, by its number.
    """
    margins = _find_margins({page: proofs for page, (_, proofs) in pages.items()})
    all_candidates = []
    for page, (words, _) in sorted(pages.items()):
        for margin in margins:
            if numbers := _numbers_in(margin, words):
                all_candidates.append(_Candidates(page, margin, numbers))
    found: defaultdict[int, list[Word]] = defaultdict(list)
    for count in _join_counts(all_candidates):
        is_proven_count = _is_proven(count)
        for candidates in count:
            if is_proven_count or candidates.is_proven or candidates.is_restart:
                found[candidates.page] += candidates.numbers
    return found


def _find_margins(proofs_by_page: Mapping[int, list[Proof]]) -> list[_Margin]:
    """Return the numbered margins, from left to right. Columns, and left and right pages, may each have their own."""
    margins: list[_Margin] = []
    for page, proofs in proofs_by_page.items():
        for proof in proofs:
            last = proof.numbers[-1]
            margin = next((margin for margin in margins if margin.holds(last) and margin.step == proof.step), None)
            if margin is None:
                margins.append(_Margin(around(proof.numbers), last.size, proof.step, {page: proof}))
            else:
                margin.place = around([margin.place, *proof.numbers])
                margin.proofs[page] = proof
    proven = [margin for margin in margins if len(margin.proofs) >= _MIN_PROVEN_PAGES]
    return sorted(proven, key=lambda margin: margin.place.left)


def _numbers_in(margin: _Margin, words: list[Word]) -> list[Word]:
    """Return a page's numbers in a margin, or none unless they go by its step, and no other word is among them."""
    in_column = sorted(filter(margin.place.shares_column, words), key=lambda word: word.baseline)
    numbers = [word for word in in_column if is_number(word.text) and margin.holds(word)]
    if not numbers or not all(_is_next(upper, lower, margin.step) for upper, lower in pairwise(numbers)):
        return []
    # A single number shows no step, and may begin a date or a footnote. It must have the whole margin to itself.
    reach = around(numbers) if len(numbers) > 1 else around([margin.place, *numbers])
    if any(reach.shares_row(word) for word in in_column if word not in numbers):
        return []
    return numbers


def _is_next(upper: Word, lower: Word, step: int) -> bool:
    """Whether a number is one step above the last, and has room for the unnumbered lines between them."""
    has_room = lower.baseline - upper.baseline > (step - 1) * upper.size
    return has_room and int(lower.text) == int(upper.text) + step


def _join_counts(all_candidates: list[_Candidates]) -> list[list[_Candidates]]:
    """Group the candidates into counts, each of which goes on from one page or column to the next."""
    return group_neighbours(all_candidates, lambda earlier, later: later.is_continuation_of(earlier))


def _is_proven(count: list[_Candidates]) -> bool:
    """Whether its proven pages speak for a whole count. Some pages of a long list may look like prose."""
    proven = [candidates for candidates in count if candidates.is_proven]
    if any(candidates.margin.has_size_of_text for candidates in count):
        return 2 * len(proven) > len(count)
    return bool(proven)


def _are_one_size(first_pt: float, second_pt: float) -> bool:
    return abs(first_pt - second_pt) < MAX_SIZE_CHANGE_PT


def _are_alike(first: Word, second: Word) -> bool:
    return first.text == second.text and abs(first.baseline - second.baseline) < _MAX_HEIGHT_CHANGE_PT
