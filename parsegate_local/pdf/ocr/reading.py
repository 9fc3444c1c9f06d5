"""What OCR read in a picture, and how sure it is. Places are in pixels."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from parsegate_local.pdf.geometry import Box

SURE_CONFIDENCE: Final = 0.75
"""Tesseract gives a word of clean print 0.85 to 0.97, and most words that it misreads less than this."""
MIN_LEGIBLE_CONFIDENCE: Final = 0.75
"""Tesseract's mean is about 0.9 for clean print, and up to 0.6 for a page upside down or in another script."""
_CHANCE_CONFIDENCE: Final = 0.5
"""What Tesseract gives to shapes that only resemble letters."""
_MIN_GAIN: Final = 0.02
"""Two readings of clean print differ in worth by up to this share."""
_MIN_LINE_GAIN: Final = 2
"""The worth of five sure characters. Fewer turn up in any figure."""
_MIN_LEGIBLE_CHARACTERS: Final = 10
"""A photo of anything has a few shapes that resemble letters."""
_MIN_SIDEWAYS_CHARACTERS: Final = 4
"""A shorter text can be higher than it is wide while it stands upright."""


class OcrFailed(Exception):
    """The engine gave no result. The message says why, or what to do."""


@dataclass(slots=True, eq=False)
class ReadWord(Box):
    """A word with the box around its ink.

    Args:
        confidence: from 0 to 1.
        is_attached: it follows the word before it without a space, as in Chinese.
    """

    text: str
    confidence: float
    is_attached: bool = False


@dataclass(slots=True, eq=False)
class ReadLine(Box):
    """A line as the engine found it, with its words in reading order.

    Args:
        baseline: in the middle of the line.
        size: from the tops of its tall letters to the ends of its descenders.
        begins_block: it is the first line of a column, or of another area of text.
        is_sideways: it runs up or down the picture.
    """

    words: list[ReadWord]
    baseline: float
    size: float
    begins_block: bool = False
    is_sideways: bool = False

    @property
    def text(self) -> str:
        return "".join(word.text if word.is_attached else f" {word.text}" for word in self.words).strip()

    @property
    def unsure_characters(self) -> int:
        return sum(len(word.text) for word in self.words if word.confidence < SURE_CONFIDENCE)

    @property
    def worth(self) -> float:
        """Each sure character adds to it, and each one of nonsense takes from it."""
        return sum(len(word.text) * (word.confidence - _CHANCE_CONFIDENCE) for word in self.words)

    def is_same_line(self, other: ReadLine) -> bool:
        """Whether the two were read from the same text. The boxes of neighbouring lines may touch."""
        is_level = self.top <= other.middle <= self.bottom or other.top <= self.middle <= other.bottom
        return is_level and self.shares_column(other)

    def move_down(self, distance: float) -> None:
        """Move the line and its words."""
        self.baseline += distance
        for box in (self, *self.words):
            box.top += distance
            box.bottom += distance


@dataclass(frozen=True, slots=True)
class Reading:
    """The lines of one picture, in reading order.

    Args:
        languages: Tesseract's names of those in which it was read.
    """

    lines: list[ReadLine]
    languages: tuple[str, ...]

    @property
    def words(self) -> list[ReadWord]:
        return [word for line in self.lines for word in line.words]

    @property
    def text(self) -> str:
        return "\n".join(line.text for line in self.lines)

    @property
    def characters(self) -> int:
        return sum(len(word.text) for word in self.words)

    @property
    def sure_characters(self) -> int:
        return sum(len(word.text) for word in self.words if word.confidence >= SURE_CONFIDENCE)

    @property
    def unsure_share(self) -> float:
        """The share of the characters that are in words of low confidence. 1 if nothing was read."""
        return 1 - self.sure_characters / max(self.characters, 1)

    @property
    def confidence(self) -> float:
        """The mean confidence of the characters. 0 if nothing was read."""
        return sum(len(word.text) * word.confidence for word in self.words) / max(self.characters, 1)

    @property
    def worth(self) -> float:
        return sum(line.worth for line in self.lines)

    def is_better_than(self, other: Reading) -> bool:
        """Whether it has more or surer text than another reading of the same picture, by more than chance."""
        return bool(self.lines) and self.worth - other.worth > _MIN_GAIN * abs(other.worth)

    def fixed_with(self, other: Reading) -> Reading:
        """Return this reading with the lines that another one of the same picture read plainly better."""
        lines = self.lines
        for line in other.lines:
            rivals = [own for own in lines if own.is_same_line(line)]
            is_sure = 2 * line.unsure_characters < len(line.text) and line.is_sideways == self.is_sideways
            if is_sure and line.worth > max(sum(rival.worth for rival in rivals), 0) + _MIN_LINE_GAIN:
                place = lines.index(rivals[0]) if rivals else _place_of(line, lines)
                lines = [*lines[:place], line, *(own for own in lines[place:] if own not in rivals)]
        return Reading(lines, self.languages)

    def within(self, boxes: Sequence[Box]) -> Reading:
        """Return the upright words that touch any of the boxes."""
        lines = [line for line in self.lines if not line.is_sideways and any(map(line.overlaps, boxes))]
        return Reading(_with_words(lines, lambda word: any(map(word.overlaps, boxes))), self.languages)

    def patched_with(self, other: Reading, boxes: Sequence[Box]) -> Reading:
        """Return this reading with the words of another one in each box where that is surer."""
        better = [box for box in boxes if other.within([box]).confidence > self.within([box]).confidence]
        lines = _with_words(self.lines, lambda word: not any(map(word.overlaps, better)))
        for line in other.within(better).lines:
            lines.insert(_place_of(line, lines), line)
        return Reading(lines, self.languages)

    @property
    def is_sideways(self) -> bool:
        return 2 * sum(len(line.text) for line in self.lines if line.is_sideways) > self.characters

    @property
    def is_legible(self) -> bool:
        """Whether OCR found words that it is sure of, and not just shapes that resemble letters."""
        return self.confidence >= MIN_LEGIBLE_CONFIDENCE and self.sure_characters >= _MIN_LEGIBLE_CHARACTERS


def stands_on_end(box: Box, text: str) -> bool:
    """Whether the text in a box runs up or down. Tesseract reads such text, often without saying that it did."""
    return len(text) >= _MIN_SIDEWAYS_CHARACTERS and box.height > box.width


def _with_words(lines: list[ReadLine], is_kept: Callable[[ReadWord], bool]) -> list[ReadLine]:
    reduced = (replace(line, words=list(filter(is_kept, line.words))) for line in lines)
    return [line for line in reduced if line.words]


def _place_of(line: ReadLine, lines: list[ReadLine]) -> int:
    """Return the index after the nearest line above in the same column."""
    above = [other for other in lines if other.middle < line.middle and other.shares_column(line)]
    return lines.index(max(above, key=lambda other: other.middle)) + 1 if above else 0
