"""Decide how each line of a paragraph joins the next."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from parsegate_local.pdf.layout.words import is_unspaced
from parsegate_local.pdf.output.addresses import Continuation, continues_address, is_address
from parsegate_local.pdf.output.hyphens import HYPHENS, Hyphen, Vocabulary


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

    def judge(self, before: str, after: str, *, is_line_full: bool) -> Joint:
        """Judge the end of a line, from the text since its last space and the first word of the next line."""
        if is_address(before):
            verdict = continues_address(before, after, is_line_full=is_line_full)
            self.has_guessed |= verdict is Continuation.UNSURE
            return Joint.NOTHING if verdict is Continuation.YES else Joint.SPACE
        if len(before) > 1 and before.endswith(HYPHENS):
            return self._judge_hyphen(before[:-1], after)
        if (len(before) > 1 and before[-1] in "–—/") or (len(after) > 1 and after[0] == "—"):
            return Joint.NOTHING
        return Joint.UNSPACED if is_unspaced(before[-1:], after) else Joint.SPACE

    def _judge_hyphen(self, before: str, after: str) -> Joint:
        match self.vocabulary.judge(before, after):
            case Hyphen.DROPPED:
                return Joint.SPLIT_WORD
            case Hyphen.SUSPENDED:
                return Joint.SPACE
            case Hyphen.UNSURE:
                self.has_guessed = True
        return Joint.NOTHING
