"""Describe what sets a line apart from the main text of its page."""

import re
from collections import Counter
from dataclasses import dataclass
from enum import Flag, auto
from typing import Final

from parsegate_local.pdf.layout.blocks import Block
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.markers import is_number
from parsegate_local.pdf.layout.paragraphs import ends_sentence
from parsegate_local.pdf.layout.words import Word
from parsegate_local.pdf.style import Colour, HeadingTag

_MAX_SHORT_LINE_CHARACTERS: Final = 30
_SHORT_LINE_DIVISOR: Final = 4
"""Short lines are mostly cells and labels, so their letters count this much less towards the main size."""
_MIN_PROSE_CHARACTERS: Final = 60
"""A title that wraps has shorter lines."""
_MIN_COLOUR_DIFFERENCE: Final = 50
"""In red, green or blue, of 255. Pasted text is often in a slightly different black."""
_MIN_NOTICEABLE_RATIO: Final = 1.04
"""To the main text: half a point more on 11. Less is rounding."""
_MIN_CAPITALS: Final = 6
"""A shorter text in capitals may be an abbreviation."""
_SUBSET_PREFIX: Final = re.compile(r"^[A-Z]{6}\+")


class Look(Flag):
    """The ways in which all the words of a line differ from the main text."""

    PLAIN = 0
    BOLD = auto()
    UNDERLINED = auto()
    COLOURED = auto()
    ITALIC = auto()
    CAPITALS = auto()
    LARGER = auto()
    OTHER_FONT = auto()


@dataclass(frozen=True, slots=True)
class MainText:
    """How most of a page is set.

    Args:
        is_bold: half of it is and no paragraph is not, so that weight sets nothing apart.
    """

    size: float
    is_bold: bool
    colour: Colour | None
    font: str

    def look_of(self, line: Line) -> Look:
        """Return what sets a line apart. Its marker and its punctuation do not count."""
        words = worded(line)
        if not words:
            return Look.PLAIN
        look = Look.PLAIN
        if not self.is_bold and all(word.style.is_bold for word in words):
            look |= Look.BOLD
        if all(word.is_underlined for word in words):
            look |= Look.UNDERLINED
        if words[0].colour != self.colour and self._are_coloured(words):
            look |= Look.COLOURED
        if all(word.style.is_italic for word in words):
            look |= Look.ITALIC
        if is_in_capitals(line.text):
            look |= Look.CAPITALS
        if line.size > _MIN_NOTICEABLE_RATIO * self.size:
            look |= Look.LARGER
        if all(map(self._is_in_other_font, words)):
            look |= Look.OTHER_FONT
        return look

    def _are_coloured(self, words: list[Word]) -> bool:
        colours = {word.colour for word in words if word.colour}
        if not colours or self.colour is None:
            return False
        return all(_difference(colour, self.colour) >= _MIN_COLOUR_DIFFERENCE for colour in colours)

    def _is_in_other_font(self, word: Word) -> bool:
        style = word.style
        return not (style.is_bold or style.is_italic or style.font.is_monospaced) and font_name(word) != self.font


def find_main_text(lines: list[Line], blocks: list[Block]) -> MainText:
    """Describe the main text of a page. `lines` are all of its lines, also those in tables."""
    colours: Counter[Colour | None] = Counter()
    fonts: Counter[str] = Counter()
    for line in lines:
        word = line.words[len(line.words) // 2]
        colours[word.colour] += len(line.text) if word.colour else 0
        fonts[font_name(word)] += len(line.text)
    bold_count = sum(len(line.text) for line in lines if line.words[-1].style.is_bold and line.is_bold)
    prose = [line for block in blocks if _is_prose(block) for line in block.lines]
    return MainText(
        size=max(_usual_size(lines), _usual_size(prose)),
        is_bold=2 * bold_count >= fonts.total() and not prose,
        colour=max(colours, key=colours.__getitem__, default=None),
        font=max(fonts, key=fonts.__getitem__, default=""),
    )


def tag_of(line: Line) -> HeadingTag | None:
    """Return the tag of a line, if the file calls all of it a heading."""
    if not line.words[len(line.words) // 2].heading_tag:
        return None
    tags = [word.heading_tag for word in worded(line)]
    return tags[0] if tags and all(tags) else None


def is_in_capitals(text: str) -> bool:
    """Whether a text has only capitals, and more of them than an abbreviation."""
    return text.isupper() and sum(map(str.isupper, text)) >= _MIN_CAPITALS


def worded(line: Line) -> list[Word]:
    """Return the words of a line without its marker, figures and punctuation."""
    words = line.words
    if len(words) > 1 and is_number(words[0].text):
        words = words[1:]
    return [word for word in words if word.left >= line.text_left and any(map(str.isalpha, word.text))]


def _is_prose(block: Block) -> bool:
    first = block.lines[0]
    is_wrapped = len(block.lines) > 1 and len(first.text) >= _MIN_PROSE_CHARACTERS
    return is_wrapped and ends_sentence(block.lines[-1]) and not first.words[-1].style.is_bold


def _usual_size(lines: list[Line]) -> float:
    """Return the largest size that many letters have. Footnotes and tables may have more, but are smaller."""
    letters: Counter[float] = Counter()
    for line in lines:
        count = len(line.text)
        if count <= _MAX_SHORT_LINE_CHARACTERS:
            count = count // _SHORT_LINE_DIVISOR + 1
        letters[round(line.size, 1)] += count
    max_count = max(letters.values(), default=0)
    return max((size for size, count in letters.items() if count >= max_count / 2), default=0.0)


def font_name(word: Word) -> str:
    """Return the name of a word's font, which is the same on every page."""
    return _SUBSET_PREFIX.sub("", word.style.font.name)


def _difference(first: Colour, second: Colour) -> int:
    return max(abs(one - other) for one, other in zip(first, second, strict=True))
