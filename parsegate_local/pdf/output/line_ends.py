"""Decide how each line of a paragraph joins the next.

The characters on both sides suggest an answer. The second source is the file's own space at the end of the line, or
else the words of the document and of a word list. Without one, an open case counts as a guess.
"""

import re
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from parsegate_local.pdf.addresses import (
    Continuation,
    begins_address,
    continues_address,
    ends_with_file_name,
    is_address,
    is_new_address,
    must_continue,
)
from parsegate_local.pdf.dictionary import is_word
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.repeated_hyphens import has_two_hyphens, may_be_item
from parsegate_local.pdf.layout.words import HYPHENS
from parsegate_local.pdf.output.habits import Habits
from parsegate_local.pdf.output.hyphens import Hyphen, Vocabulary
from parsegate_local.pdf.writing_systems import HANGUL, UNSPACED, is_east_asian, is_hangul, is_unspaced

_MIN_OVERLONG_LETTERS: Final = 4
"""No cell is too narrow for fewer."""
_MAX_WORD_LETTERS: Final = 40
_LAST_LETTERS: Final = re.compile(rf"[^\W\d_{UNSPACED}{HANGUL}]+$")
_FIRST_LETTERS: Final = re.compile(rf"[^\W\d_{UNSPACED}{HANGUL}]+")
_NUMERALS: Final = frozenset("0123456789,.")
_SIGN: Final = re.compile(rf"(?:^|[^\d\s] |[(\[{UNSPACED}])[-−–]$")
"""A dash that neither ends a word nor follows a number, and so may be the sign of the next one."""
_TYPED_DASH: Final = "--"
_CLOSES_PHRASE: Final = frozenset(",.;:?!")
_PLAIN_WORD: Final = re.compile(r"“?[\w,.;:?!-]+")
_OPEN_NAME: Final = re.compile(r"[^\W_]__?$")
"""As in "total_". More underscores are a blank to fill in."""
_TYPED_EMPHASIS: Final = re.compile(r"(?<!\w)_+[^\W_][^_]*_+$")
"""As in "_not at all_", whose last underscore closes the first."""


class Joint(Enum):
    """What the end of a line stands for."""

    SPACE = auto()
    NOTHING = auto()
    """The same word or address goes on."""
    SPLIT_WORD = auto()
    """The same word goes on, and the hyphen is no part of it."""
    UNSPACED = auto()
    """The text goes on, in a script without spaces."""


@dataclass(frozen=True, slots=True)
class LineEnd:
    """The end of one line of a paragraph.

    Args:
        before: the text since the last space, which may have begun several lines ago.
        after: the first word of the next line.
        is_full: the line is about as long as the longest of its paragraph.
    """

    before: str
    after: str
    line: Line
    next_line: Line
    is_full: bool


@dataclass(slots=True)
class Joiner:
    """Joins the lines of one page, and remembers whether it had to guess."""

    vocabulary: Vocabulary
    habits: Habits
    has_guessed: bool = False

    def judge(self, end: LineEnd) -> Joint:
        """Return what the end of a line stands for."""
        had_guessed = self.has_guessed
        joint = self._judge(end)
        if end.line.is_beside_page_number:
            self.has_guessed = had_guessed  # such a footer is on every page, and is not worth paying for all of them
        return joint

    def _judge(self, end: LineEnd) -> Joint:
        before, after = end.before, end.after
        if after[0].isdecimal() and _SIGN.search(end.line.text[-3:]):
            return self._ask_file(end, guess=Joint.SPACE if before.endswith("–") else Joint.NOTHING)
        if is_east_asian(before[-1:]) or is_east_asian(after):
            return self._judge_east_asian(end)
        if must_continue(before, after):
            return Joint.NOTHING
        if is_address(before):
            return self._judge_address(end)
        if begins_address(before, after):
            return Joint.NOTHING
        if has_two_hyphens(before, after):
            self.has_guessed |= may_be_item(end.line.text)
            return self._joint_for(self.vocabulary.judge_repeated(before[:-1], after[1:]))
        if before.endswith(_TYPED_DASH):
            return self._judge_typed_dash(end)
        if len(before) > 1 and before.endswith(HYPHENS):
            return self._judge_hyphen(end)
        # Some programs end every line with a space character, so one after these signs says nothing.
        if (len(before) > 1 and before[-1] in "–—/@") or (len(after) > 1 and after[0] == "—"):
            return Joint.NOTHING
        return Joint.SPACE if end.line.ends_with_space else self._judge_without_space(end)

    def _judge_without_space(self, end: LineEnd) -> Joint:
        if _is_wrapped_name(end):
            return Joint.NOTHING
        if end.is_full and self.habits.may_be_dotted_name(end.before, end.after):
            return self._guess(Joint.NOTHING)
        return self._judge_cut(end) if self._may_be_cut(end) else Joint.SPACE

    def _guess(self, joint: Joint) -> Joint:
        self.has_guessed = True
        return joint

    def _ask_file(self, end: LineEnd, *, guess: Joint) -> Joint:
        """Decide by the file's space character alone."""
        if end.line.ends_with_space:
            return Joint.SPACE
        return Joint.NOTHING if end.is_full and self.habits.would_have_space(end.line) else self._guess(guess)

    def _judge_east_asian(self, end: LineEnd) -> Joint:
        last, first = end.before[-1:], end.after[0]
        if is_hangul(last) or is_hangul(first):
            # A program that keeps words whole may still divide one that has a bracket or quotation mark in it.
            is_between_words = is_hangul(last) and _PLAIN_WORD.fullmatch(end.after)
            if last in _CLOSES_PHRASE or (is_between_words and self.habits.keeps_korean_words):
                return Joint.SPACE
            return self._ask_file(end, guess=Joint.SPACE)
        wide, other = (last, first) if is_unspaced(last) else (first, last)
        is_beside_latin = wide.isalpha() and not is_unspaced(other) and (other.isalnum() or first == "-")
        if is_beside_latin and (end.line.ends_with_space or self.habits.spaces_latin):
            return Joint.SPACE
        return Joint.UNSPACED

    def _judge_address(self, end: LineEnd) -> Joint:
        if end.before.endswith(("/-", ".-")):
            return self._guess(Joint.SPLIT_WORD)
        if end.before.endswith(HYPHENS):
            # Some programs hyphenate the words in an address too.
            self.has_guessed |= self.vocabulary.knows_joined(end.before[:-1], end.after)
            self.has_guessed |= self.vocabulary.seems_added(end.line)
            self.has_guessed |= has_two_hyphens(end.before, end.after)
            return Joint.NOTHING
        verdict = continues_address(end.before, end.after, is_line_full=end.is_full)
        if verdict is Continuation.UNSURE:
            return Joint.SPACE if end.line.ends_with_space else self._guess(Joint.SPACE)
        # An address that fills its line may have been cut after any letter, even where it looks complete.
        may_be_cut = end.is_full and " " not in end.line.text and not end.line.ends_with_space
        may_be_cut &= not ends_with_file_name(end.before) and not is_new_address(end.after)
        if verdict is Continuation.NO and may_be_cut and end.before[-1].isalnum() and end.after[0].islower():
            return self._guess(Joint.SPACE)
        return Joint.NOTHING if verdict is Continuation.YES else Joint.SPACE

    def _judge_typed_dash(self, end: LineEnd) -> Joint:
        """A dash has a space on both sides or on neither. The file may show that it begins an option, like "--all"."""
        if end.before.strip("-"):
            return Joint.NOTHING
        lacks_space = end.is_full and not end.line.ends_with_space and self.habits.would_have_space(end.line)
        return Joint.NOTHING if lacks_space else Joint.SPACE

    def _judge_hyphen(self, end: LineEnd) -> Joint:
        if end.before.endswith("_-"):
            return self._guess(Joint.SPLIT_WORD)
        return self._joint_for(self.vocabulary.judge(end.before[:-1], end.after, end.line))

    def _joint_for(self, hyphen: Hyphen) -> Joint:
        self.has_guessed |= hyphen in {Hyphen.LIKELY_DROPPED, Hyphen.LIKELY_KEPT}
        if hyphen in {Hyphen.DROPPED, Hyphen.LIKELY_DROPPED}:
            return Joint.SPLIT_WORD
        return Joint.SPACE if hyphen is Hyphen.SUSPENDED else Joint.NOTHING

    def _may_be_cut(self, end: LineEnd) -> bool:
        """Whether a line may end inside a word or number without a hyphen.

        That happens in a cell that is too narrow, and in East Asian text. A missing space character suggests it too.
        """
        if not end.is_full:
            return False
        is_overlong = " " not in end.line.text and len(end.before) >= _MIN_OVERLONG_LETTERS
        return is_overlong or self.habits.has_east_asian_text or self.habits.might_have_space(end.line)

    def _judge_cut(self, end: LineEnd) -> Joint:
        first = _LAST_LETTERS.search(end.before[-_MAX_WORD_LETTERS:])
        second = _FIRST_LETTERS.match(end.after)
        if first is None or second is None or not end.after[0].islower():
            self.has_guessed |= end.before[-1] in _NUMERALS and end.after[0] in _NUMERALS
            return Joint.SPACE
        knows = self.vocabulary.knows
        is_whole = knows(first[0] + second[0])
        are_words = all(knows(part) or is_word(part, "en") for part in (first[0], second[0]))
        if are_words and not (is_whole and " " not in end.line.text):
            return Joint.SPACE
        return self._guess(Joint.NOTHING if is_whole else Joint.SPACE)


def _is_wrapped_name(end: LineEnd) -> bool:
    """Whether a name like "total_amount" wraps after an underscore. Where the font changes, the name has ended."""
    if not end.before.endswith("_") or not end.after[0].isalnum():
        return False
    if not _OPEN_NAME.search(end.before) or _TYPED_EMPHASIS.search(end.line.text):
        return False
    # TeX takes the underscore from another font than the letters.
    name = next((word for word in reversed(end.line.words) if word.text.strip("_")), end.line.words[-1])
    return name.style.font.name == end.next_line.words[0].style.font.name
