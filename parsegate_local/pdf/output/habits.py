"""Learn how the program that made a page ends its lines, and how its author spaces East Asian text."""

import re
from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.paragraphs import ends_sentence
from parsegate_local.pdf.writing_systems import HAN, HANGUL, KANA, is_east_asian, is_hangul

_MIN_MARKED_SHARE: Final = 0.8
"""Of the line ends that surely stand for a space. The rest allows for lines that were ended on purpose."""
_MIN_MARKED_KOREAN_SHARE: Final = 0.2
"""Of the line ends in Korean. A word has about three letters, so at least a third of them fall between words."""
_MAX_FLUSH_EM: Final = 0.1
"""Lines that end this close together reach equally far."""
_MIN_FLUSH_SHARE: Final = 0.8
"""Of the lines in a justified column. The rest allows for lines that were ended on purpose."""
_MIN_ROOM_EM: Final = 1.5
"""For a space and one Korean letter."""
_MIN_ROOMY_LINES: Final = 2
_MIN_ROOMY_SHARE: Final = 0.25
"""Where words are kept whole, about half of the lines leave that room. Elsewhere, none does."""
_LETTER: Final = f"[{HAN}{KANA}]"
_SPACED_LATIN: Final = re.compile(rf"{_LETTER} (?=-?[A-Za-z0-9])|[A-Za-z0-9] (?={_LETTER})")
_TIGHT_LATIN: Final = re.compile(rf"{_LETTER}(?=-?[A-Za-z0-9])|[A-Za-z0-9](?={_LETTER})")
_EXTENSION: Final = re.compile(r"(?<=\w\w\.)[A-Za-z]{2,}")
"""What follows the full stop in the name of a file or a host."""
_EAST_ASIAN_LETTER: Final = re.compile(f"[{HAN}{KANA}{HANGUL}]")


class Habits:
    """What the lines of one page show. Each habit is worked out when a line end first needs it."""

    def __init__(self, parts: Sequence[Block | Table]) -> None:
        self._parts = parts

    def would_have_space(self, line: Line) -> bool:
        """Whether the file would have a space character at the end of this line, if it ended between words.

        LibreOffice writes one only where it fits, so some line that has one must reach clearly further.
        In a justified column none can, and it must only reach as far.
        """
        tolerance = _MAX_FLUSH_EM * line.size
        flush = [abs(upper.right - line.right) <= tolerance for upper, _, _ in self._wraps if upper.shares_column(line)]
        is_justified = sum(flush) >= _MIN_FLUSH_SHARE * len(flush)
        return self._has_space_beyond(line.right + (-tolerance if is_justified else tolerance), line)

    def might_have_space(self, line: Line) -> bool:
        """Like `would_have_space`, but also true where a space may just not have fitted."""
        return self._has_space_beyond(line.right - _MAX_FLUSH_EM * line.size, line)

    def _has_space_beyond(self, reach: float, line: Line) -> bool:
        return self._marks_spaces and any(
            upper.ends_with_space and upper.right >= reach and upper.shares_column(line) for upper, _, _ in self._wraps
        )

    def may_be_dotted_name(self, before: str, after: str) -> bool:
        """Whether two words may be one name, like "NEWS.Debian", because another name on the page ends that way."""
        extension = _EXTENSION.match(before + after, len(before))
        return extension is not None and extension[0] in self._extensions

    @cached_property
    def _extensions(self) -> set[str]:
        return set(_EXTENSION.findall(self._text))

    @cached_property
    def keeps_korean_words(self) -> bool:
        """Whether Korean lines end only between words, as they do if many leave room for a part of the next one."""
        wraps = [wrap for wrap in self._wraps if is_hangul(wrap[0].text[-1]) and is_hangul(wrap[1].text)]
        space = min(filter(None, (_usual_space(line) for part in self._parts for line in part.lines)), default=0.0)
        shown = sum(_has_room_for_syllable(upper, lower, right, space) for upper, lower, right in wraps)
        return shown >= max(_MIN_ROOMY_LINES, _MIN_ROOMY_SHARE * len(wraps))

    @cached_property
    def _marks_spaces(self) -> bool:
        sure = [upper.ends_with_space for upper, lower, _ in self._wraps if _is_between_words(upper, lower)]
        korean = [upper.ends_with_space for upper, _, _ in self._wraps if is_hangul(upper.text[-1])]
        is_marked = sum(sure) >= _MIN_MARKED_SHARE * len(sure)
        return is_marked and sum(korean) >= _MIN_MARKED_KOREAN_SHARE * len(korean)

    @cached_property
    def _wraps(self) -> list[tuple[Line, Line, float]]:
        """Each line within a sentence, with the next one, and the right edge of its paragraph in that column."""
        return [
            (upper, lower, max(line.right for line in part.lines if line.shares_column(upper)))
            for part in self._parts
            if isinstance(part, Block) and part.kind is not Kind.CODE
            for upper, lower in pairwise(part.lines)
            if upper not in part.breaks and not ends_sentence(upper)
        ]

    @cached_property
    def spaces_latin(self) -> bool:
        """Whether Latin words and numbers mostly have spaces around them in Chinese or Japanese text."""
        return len(_SPACED_LATIN.findall(self._text)) > len(_TIGHT_LATIN.findall(self._text))

    @cached_property
    def has_east_asian_text(self) -> bool:
        return _EAST_ASIAN_LETTER.search(self._text) is not None

    @cached_property
    def _text(self) -> str:
        return "\n".join(line.text for part in self._parts for line in part.lines)


def _spaces(line: Line) -> list[float]:
    """Return the widths of a line's spaces, in ems."""
    pairs = (pair for pair in pairwise(line.words) if not pair[1].is_attached and pair[0].left >= line.text_left)
    return [(word.left - last.right) / line.size for last, word in pairs]


def _usual_space(line: Line) -> float:
    return median(_spaces(line) or [0.0])


def _has_room_for_syllable(upper: Line, lower: Line, right: float, space_em: float) -> bool:
    """Whether a line had room for the next word's first letter, but not for the word. Stretched spaces are room too."""
    word = lower.text.partition(" ")[0]
    stretch_em = (_usual_space(upper) - space_em) * len(_spaces(upper))
    room_em = (right - upper.right) / upper.size + stretch_em
    return is_hangul(word[1:2]) and _MIN_ROOM_EM < room_em < len(word) + 1


def _is_between_words(upper: Line, lower: Line) -> bool:
    last, first = upper.text[-1], lower.text[0]
    if last == ",":
        return first.isalpha()
    return last.isalpha() and first.isalpha() and not is_east_asian(last) and not is_east_asian(first)
