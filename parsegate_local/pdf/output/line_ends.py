"""Decide how each line of a paragraph joins the next."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from parsegate_local.pdf.dictionary import is_word
from parsegate_local.pdf.layout.spaces import is_unspaced
from parsegate_local.pdf.output.addresses import Continuation, begins_address, continues_address, is_address
from parsegate_local.pdf.output.hyphens import HYPHENS, Hyphen, Vocabulary

_MIN_OVERLONG_LETTERS: Final = 4
_LAST_LETTERS: Final = re.compile(r"[^\W\d_]+$")
_FIRST_LETTERS: Final = re.compile(r"[^\W\d_]+")
_NUMERALS: Final = frozenset("0123456789,.")


class Joint(Enum):
    """What the end of a line stands for."""

    SPACE = auto()
    NOTHING = auto()
    """The same word or address goes on."""
    SPLIT_WORD = auto()
    """The same word goes on, and the hyphen is no part of it."""
    UNSPACED = auto()
    """The text goes on, in a script without spaces."""


@dataclass(slots=True)
class Joiner:
    """Joins the lines of one page, and remembers whether it had to guess."""

    vocabulary: Vocabulary
    has_guessed: bool = False

    def judge(self, before: str, after: str, *, is_line_full: bool, is_alone: bool) -> Joint:
        """Judge the end of a line, from the text since its last space and the first word of the next line.

        Args:
            is_alone: `before` is all that the line has.
        """
        if not is_address(before) and begins_address(before, after):
            return Joint.NOTHING
        if is_address(before):
            verdict = continues_address(before, after, is_line_full=is_line_full)
            self.has_guessed |= verdict is Continuation.UNSURE
            return Joint.NOTHING if verdict is Continuation.YES else Joint.SPACE
        if len(before) > 1 and before.endswith(HYPHENS):
            return self._judge_hyphen(before[:-1], after)
        if (len(before) > 1 and before[-1] in "–—/") or (len(after) > 1 and after[0] == "—"):
            return Joint.NOTHING
        if is_unspaced(before[-1:], after):
            return Joint.UNSPACED
        if is_alone and is_line_full and len(before) >= _MIN_OVERLONG_LETTERS:
            return self._judge_overlong(before, after)
        return Joint.SPACE

    def _judge_overlong(self, before: str, after: str) -> Joint:
        """A word or number that is wider than its cell is cut wherever the room ends, without a hyphen."""
        first = _LAST_LETTERS.search(before[-40:])
        second = _FIRST_LETTERS.match(after)
        if first is None or second is None or not after[0].islower():
            self.has_guessed |= before[-1] in _NUMERALS and after[0] in _NUMERALS
            return Joint.SPACE
        language = self.vocabulary.language
        is_whole = is_word(first[0] + second[0], language)
        if not is_whole and is_word(first[0], language) and is_word(second[0], language):
            return Joint.SPACE
        self.has_guessed = True
        return Joint.NOTHING if is_whole else Joint.SPACE

    def _judge_hyphen(self, before: str, after: str) -> Joint:
        match self.vocabulary.judge(before, after):
            case Hyphen.DROPPED:
                return Joint.SPLIT_WORD
            case Hyphen.SUSPENDED:
                return Joint.SPACE
            case Hyphen.UNSURE:
                self.has_guessed = True
        return Joint.NOTHING
