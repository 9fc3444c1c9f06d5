"""Join words into lines. A line ends at a wide gap, so it never crosses from one column into the next."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.markers import is_bullet, may_stand_apart
from parsegate_local.pdf.layout.spaces import MIN_SPACE_EM
from parsegate_local.pdf.layout.words import ASCENT_EM, DESCENT_EM, Word

_MIN_WIDE_GAP_EM: Final = 0.75
"""Wider than a usual space, and narrower than the gutter between columns."""
_MIN_WIDE_MONOSPACED_GAP_EM: Final = 1.5
"""Two typed spaces are 1.2 em."""
_MAX_JUSTIFIED_GAP_EM: Final = 3.0
"""The spaces of a justified line stretch this far in a narrow column."""
_MAX_UNEVEN_SPACE: Final = 0.04
"""As a share of a space. Justification makes all those of a line equal, up to rounding."""
_MAX_UNORDERED_GAP_EM: Final = 0.45
"""Long texts that were drawn at different times are one line only across a plain space."""
_MAX_INSERT_CHARACTERS: Final = 14
"""A shorter text, like a bold word or a footnote's mark, may be drawn later into a wider gap."""
_MAX_OVERLAP_EM: Final = 0.5
"""A word that begins further back does not follow the one before it."""
_MIN_MAIN_SHARE: Final = 0.2
"""Of a line's letters. A larger size with fewer is an initial or a symbol."""
_MAX_MARKER_GAP_EM: Final = 9.0
"""Contracts indent a clause this far from its number."""
_MAX_MARKER_CHARACTERS: Final = 20
_MAX_MARKER_RATIO: Final = 1.7
"""A bullet from a symbol font may be larger than its text by this much."""
_MAX_SCRIPT_CHARACTERS: Final = 12
"""The length of a list of references, such as "12,15-18"."""
_MAX_SCRIPT_RATIO: Final = 0.88
"""Superscripts and subscripts are at most this large, as a share of their line's size."""
_MAX_RAISE_EM: Final = (0.7, 1.2)
_MAX_DROP_EM: Final = (0.35, 0.6)
"""How far they stand off the baseline: in ems of their line, and in their own. Beyond that is the next line."""
_MAX_LEVEL_SHIFT_EM: Final = 0.45
"""Less than half the distance between lines."""
_MAX_COMPARED_LINES: Final = 50
"""Only the nearest lines are compared, so that a page of scattered letters takes linear time."""


@dataclass(slots=True, eq=False)
class Line(Box):
    """Words on one baseline, from left to right.

    Args:
        size, baseline: those of its main text, not of a superscript.
        marker: the bullet or number that stands apart before it, which is also in `words`.
        text_left: where the text begins after that marker.
        parts: the lines that it was joined from, across wide gaps.
        is_beside_page_number: it is part of a header or footer that wraps close to the page's number.
    """

    words: list[Word]
    text: str
    baseline: float
    size: float
    text_left: float
    marker: str = ""
    parts: list[Line] = field(default_factory=list)
    is_beside_page_number: bool = False

    @property
    def first_drawn(self) -> int:
        return min([word.order for word in self.words])

    @property
    def last_drawn(self) -> int:
        return max([word.order for word in self.words])

    @property
    def is_bold(self) -> bool:
        """Whether all of its words are, apart from a marker and punctuation."""
        worded = [word for word in self.words if word.left >= self.text_left and any(map(str.isalpha, word.text))]
        return bool(worded) and all(word.style.is_bold for word in worded)

    @property
    def ends_with_space(self) -> bool:
        """Whether the file has a space character after its last word."""
        return self.words[-1].precedes_space

    @property
    def is_monospaced(self) -> bool:
        return all(word.style.font.is_monospaced for word in self.words)


def line_of(words: Iterable[Word]) -> Line:
    """Put words in a line."""
    ordered = sorted(words, key=lambda word: word.left)
    main = _main_word(ordered)
    pieces = [ordered[0].text]
    for last, word in pairwise(ordered):
        pieces.append(f" {word.text}" if is_spaced(last, word) else word.text)
    return Line(
        left=ordered[0].left,
        top=main.baseline - ASCENT_EM * main.size,
        right=max([word.right for word in ordered]),
        bottom=main.baseline + DESCENT_EM * main.size,
        words=ordered,
        text="".join(pieces),
        baseline=main.baseline,
        size=main.size,
        text_left=ordered[0].left,
    )


def _main_word(words: list[Word]) -> Word:
    """The longest word in the largest size that a fair share of the letters have."""
    if len(words) == 1:
        return words[0]
    if len({word.style.size for word in words}) == 1:
        return max(words, key=lambda word: len(word.text))
    letters: Counter[float] = Counter()
    for word in words:
        letters[word.style.size] += len(word.text) if word.text[0].isalnum() or len(word.text) > 1 else 0
    enough = min(_MIN_MAIN_SHARE * letters.total(), max(letters.values()))
    size = max(size for size, count in letters.items() if count >= enough)
    return max((word for word in words if word.style.size == size), key=lambda word: len(word.text))


def is_spaced(last: Word, word: Word) -> bool:
    """Whether there is a space between two neighbours in a line."""
    gap = (word.left - last.right) / max(last.style.size, word.style.size)
    if word.order == last.order + 1 and gap > -_MAX_OVERLAP_EM:
        return not word.is_attached
    return gap > MIN_SPACE_EM


def are_level(first: Line | Word, second: Line | Word) -> bool:
    """Whether two texts are in the same row. A short and small one may be raised or lowered."""
    small, large = (first, second) if first.size < second.size else (second, first)
    raised = large.baseline - small.baseline
    if small.size <= _MAX_SCRIPT_RATIO * large.size and len(small.text) <= _MAX_SCRIPT_CHARACTERS:
        lowest = min(_MAX_DROP_EM[0] * large.size, _MAX_DROP_EM[1] * small.size)
        highest = min(_MAX_RAISE_EM[0] * large.size, _MAX_RAISE_EM[1] * small.size)
        return -lowest <= raised <= highest
    return abs(raised) <= _MAX_LEVEL_SHIFT_EM * small.size


def build_lines(words: list[Word]) -> list[Line]:
    """Return the lines, which end at every wide gap."""
    chains: list[list[Word]] = []
    for index, word in enumerate(words):
        if index and _continues(words, index):
            chains[-1].append(word)
        else:
            chains.append([word])
    return [line_of(chain) for chain in chains]


def _continues(words: list[Word], index: int) -> bool:
    last, word = words[index - 1], words[index]
    size = max(last.style.size, word.style.size)
    gap = word.left - last.right
    if gap <= -_MAX_OVERLAP_EM * size or not (last.baseline == word.baseline or are_level(last, word)):
        return False
    return gap < _wide_gap(last, word) or (gap < _MAX_JUSTIFIED_GAP_EM * size and _is_justified(words, index))


def _is_justified(words: list[Word], index: int) -> bool:
    """Whether the space before a word is exactly as wide as the next or the previous one, and all are between words."""
    gap = words[index].left - words[index - 1].right
    for start in (index - 2, index - 1):
        three = words[max(start, 0) : start + 3]
        if len(three) == 3 and three[0].baseline == three[2].baseline and all(map(_is_worded, three)):
            spaces = [second.left - first.right for first, second in pairwise(three)]
            if abs(spaces[0] - spaces[1]) < _MAX_UNEVEN_SPACE * gap and len({len(word.text) for word in three}) > 1:
                return True
    return False


def _is_worded(word: Word) -> bool:
    return any(map(str.isalpha, word.text))


def _wide_gap(last: Word, word: Word) -> float:
    if last.style.font.is_monospaced and word.style.font.is_monospaced:
        return _MIN_WIDE_MONOSPACED_GAP_EM * word.style.size
    return _MIN_WIDE_GAP_EM * max(last.style.size, word.style.size)


def join_scattered(lines: list[Line]) -> list[Line]:
    """Join the parts of a line that were drawn at different times, such as its bold words or its footnote marks."""
    joined: list[Line] = []
    for band in bands(lines):
        groups: list[list[Line]] = []
        for line in sorted(band, key=lambda line: line.left):
            group = next((group for group in reversed(groups[-_MAX_COMPARED_LINES:]) if _is_next_to(group, line)), None)
            if group is None:
                groups.append([line])
            else:
                group.append(line)
        for group in groups:
            joined.append(group[0] if len(group) == 1 else line_of(word for line in group for word in line.words))
    return joined


def _is_next_to(group: list[Line], line: Line) -> bool:
    last = max(group[-_MAX_COMPARED_LINES:], key=lambda member: member.right)
    size = max(last.size, line.size)
    is_short = min(len(last.text), len(line.text)) <= _MAX_INSERT_CHARACTERS
    reach = _MIN_WIDE_GAP_EM if is_short else _MAX_UNORDERED_GAP_EM
    return line.left - last.right < reach * size and are_level(last, line)


def bands(lines: Iterable[Line]) -> list[list[Line]]:
    """Divide lines, from top to bottom, wherever a level cut would touch none of them."""
    found: list[list[Line]] = []
    bottom = 0.0
    for line in sorted(lines, key=lambda line: line.top):
        if found and line.top < bottom:
            found[-1].append(line)
            bottom = max(bottom, line.bottom)
        else:
            found.append([line])
            bottom = line.bottom
    return found


def strips(lines: Iterable[Line]) -> list[list[Line]]:
    """Divide lines, from left to right, wherever an upright cut would touch none of them."""
    found: list[list[Line]] = []
    right = 0.0
    for line in sorted(lines, key=lambda line: line.left):
        if found and line.left < right:
            found[-1].append(line)
            right = max(right, line.right)
        else:
            found.append([line])
            right = line.right
    return found


def level_groups(lines: Iterable[Line]) -> list[list[Line]]:
    """Group lines by their baseline, from top to bottom, and each group from left to right."""
    groups: list[list[Line]] = []
    for line in sorted(lines, key=lambda line: line.baseline):
        nearest = groups[-1][-_MAX_COMPARED_LINES:] if groups else []
        if nearest and are_level(nearest[-1], line) and not any(_overlap(line, other) for other in nearest):
            groups[-1].append(line)
        else:
            groups.append([line])
    return [sorted(group, key=lambda line: line.left) for group in groups]


def _overlap(first: Line, second: Line) -> bool:
    return min(first.right, second.right) - max(first.left, second.left) > min(first.size, second.size)


def rows_of(lines: Iterable[Line]) -> list[Line]:
    """Read lines across their gaps: return one line for each baseline."""
    return [join_across(group) for group in level_groups(lines)]


def join_across(parts: list[Line]) -> Line:
    """Join lines on one baseline, and remember the parts."""
    if len(parts) == 1:
        return parts[0]
    row = line_of(word for part in parts for word in part.words)
    row.marker = parts[0].marker
    row.text_left = parts[0].text_left
    row.parts = parts
    return row


def attach_markers(lines: list[Line]) -> list[Line]:
    """Join each bullet or clause number to the text on its right, so that the gap is not taken for a column's edge."""
    attached: list[Line] = []
    for group in level_groups(lines):
        pending = group.pop()
        for index in reversed(range(len(group))):
            before = group[index - 1] if index else None
            if _is_marker_of(group[index], pending, before):
                pending = _with_marker(group[index], pending)
            else:
                attached.append(pending)
                pending = group[index]
        attached.append(pending)
    return attached


def _is_marker_of(marker: Line, line: Line, before: Line | None) -> bool:
    is_marker = len(marker.text) <= _MAX_MARKER_CHARACTERS and may_stand_apart(marker.text)
    if not is_marker or sum(map(str.isalpha, line.text)) < 2:
        return False
    if line.left - marker.right > _MAX_MARKER_GAP_EM * line.size or marker.size > _MAX_MARKER_RATIO * line.size:
        return False
    if before is None:
        return True
    # After other text it may be a table's cell, or the loose end of a justified line.
    is_followed = marker.last_drawn + 1 == line.first_drawn and not marker.text.isalnum()
    return (is_followed or is_bullet(marker.text)) and line.left - marker.right < marker.left - before.right


def _with_marker(marker: Line, line: Line) -> Line:
    joined = line_of([*marker.words, *line.words])
    joined.marker = marker.text
    joined.text_left = line.text_left
    return joined
