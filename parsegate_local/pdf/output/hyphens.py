"""Decide whether a hyphen at the end of a line belongs to its word, or only splits it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from enum import Enum, auto
from itertools import pairwise
from typing import Any, Final

from parsegate_local.pdf.dictionary import guess_language, has_word_list, is_word
from parsegate_local.pdf.layout.lines import Line

HYPHENS: Final = ("-", "\u2010")
_WORD: Final = re.compile(r"[^\W\d_]+(?:-[^\W\d_]+)*")
_LAST_PART: Final = re.compile(r"[^\W\d_]+$")
_FIRST_PART: Final = re.compile(r"[^\W\d_]+")
_ADDRESS: Final = re.compile(r"@|\w\.\w+/")
_CONJUNCTIONS: Final = {"en": {"and", "or", "to"}, "de": {"und", "oder", "bzw", "sowie", "bis"}}
_SYLLABLE: Final = re.compile(
    "ings?|e[dmnrsx]|ers|ly|a[bdln]|ics?|is[tm]s?|ions?|ian|ity|ness|ments?|able|ate|[ae]nt|ize|[lt]er|[ts]on|man|ley"
    "|co[mn]|dis?|de|un|im|p[ae]r|[clmnrst][ai]"
)
"""The word lists have these too, but they are far more often parts of a name or a rare word."""
_LOOSE_PREFIXES: Final = frozenset({"anti", "micro", "multi", "non", "semi"})
_PREFIXES: Final = _LOOSE_PREFIXES | {"post", "pre", "sub"}
_HYPHENATED_FIRSTS: Final = frozenset({
    "self", "well", "long", "short", "high", "low", "full", "part", "cross", "real", "large", "small", "first",
    "second", "third", "one", "two", "three", "four", "five",
})  # fmt: skip
_MIN_LINES_TO_JUDGE: Final = 60
_MAX_WORDS: Final = 100_000


class Hyphen(Enum):
    """What becomes of a hyphen at the end of a line."""

    DROPPED = auto()
    KEPT = auto()
    UNSURE = auto()
    """Kept, although the word may also be written as one."""
    SUSPENDED = auto()
    """Kept and followed by a space, as in "pre- and post-war"."""


class Vocabulary:
    """The words of one document, as it spells them within a line."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        self._joints: set[tuple[str, str]] = set()
        self._splits: set[tuple[str, str]] = set()
        self._line_count = 0

    def learn(self, lines: Iterable[Line]) -> None:
        """Add the words of these lines. Those that are split at the end of a line are kept apart."""
        if len(self._counts) > _MAX_WORDS:
            return
        words: list[str] = []
        begun = ""
        for line in lines:
            found = _WORD.findall(line.text.lower().replace(HYPHENS[1], "-"))
            if begun and found:
                self._splits.add((begun.rpartition("-")[2], found.pop(0).partition("-")[0]))
            begun = found.pop() if found and line.text.endswith(HYPHENS) else ""
            words += found
            self._line_count += len(found) > 5
        self._counts.update(words)
        for compound in (word for word in words if "-" in word):
            self._joints.update(pairwise(compound.split("-")))

    def export(self) -> dict[str, Any]:
        """Return what was learned, in a form that can be sent as JSON."""
        return {
            "counts": self._counts,
            "joints": list(self._joints),
            "splits": list(self._splits),
            "line_count": self._line_count,
        }

    def merge(self, exported: dict[str, Any]) -> None:
        """Add what another vocabulary has learned."""
        if len(self._counts) > _MAX_WORDS:
            return
        self._counts.update(exported["counts"])
        self._joints.update(map(tuple, exported["joints"]))
        self._splits.update(map(tuple, exported["splits"]))
        self._line_count += exported["line_count"]

    def judge(self, before: str, after: str) -> Hyphen:
        """Judge the hyphen between the last word of a line, given without it, and the first word of the next."""
        first_match = _LAST_PART.search(before[-40:])
        second_match = _FIRST_PART.match(after)
        if first_match is None or second_match is None or _ADDRESS.search(before[-200:]):
            return Hyphen.KEPT
        first, second = first_match[0].lower(), second_match[0].lower()
        if (first, second) in self._joints:
            return Hyphen.KEPT
        if self._counts[first + second]:
            return Hyphen.DROPPED
        if _changes_case(first_match[0], second_match[0]):
            return Hyphen.KEPT
        language = self.language
        if is_word(first + second, language):
            return self._judge_listed(first, second, language)
        if second in _CONJUNCTIONS.get(language, ()) and after.rstrip(".") == second:
            return Hyphen.UNSURE if second == "to" else Hyphen.SUSPENDED  # "five- to six-year", but "how-to"
        if len(first) == 1 or len(second) == 1 or self._never_splits_words(language):
            return Hyphen.KEPT
        if not has_word_list(language):
            # German joins its compounds. Elsewhere, two words of the document may well have a hyphen between them.
            is_pair = language != "de" and self._counts[first] and self._counts[second] and len(second) > 3
            return Hyphen.UNSURE if is_pair else Hyphen.DROPPED
        if not _are_words(first, second, language):
            return Hyphen.DROPPED
        is_sure = _is_usually_hyphenated(first, second) or not self._splits_words(language)
        return Hyphen.KEPT if is_sure else Hyphen.UNSURE

    @property
    def language(self) -> str:
        """The code of the language that the document seems to be in."""
        return guess_language(self._counts)

    def _judge_listed(self, first: str, second: str, language: str) -> Hyphen:
        """The parts make a listed word, which some writers still spell with a hyphen."""
        if not _are_words(first, second, language):
            return Hyphen.DROPPED
        if first in _LOOSE_PREFIXES:
            return Hyphen.UNSURE if self._splits_words(language) else Hyphen.KEPT
        return Hyphen.KEPT if self._never_splits_words(language) else Hyphen.DROPPED

    def _never_splits_words(self, language: str) -> bool:
        """Most word processors and browsers break a line only at a hyphen that is already there."""
        return self._line_count >= _MIN_LINES_TO_JUDGE and has_word_list(language) and not self._splits_words(language)

    def _splits_words(self, language: str) -> bool:
        return any(
            (self._counts[first + second] or is_word(first + second, language))
            and not _are_words(first, second, language)
            for first, second in self._splits
        )


def _is_usually_hyphenated(first: str, second: str) -> bool:
    """As in "long-term" and "tax-related", but not in "data-set" or "multi-brand", which are also written as one."""
    return first in _HYPHENATED_FIRSTS or (first not in _PREFIXES and len(second) > 4 and second.endswith("ed"))


def _changes_case(first: str, second: str) -> bool:
    """As in "anti-American" and "NATO-led"."""
    if len(first) > 1 and first.isupper() != second[0].isupper():
        return True
    return len(second) > 1 and second.istitle()


def _are_words(first: str, second: str, language: str) -> bool:
    is_first = first in _PREFIXES or (not _SYLLABLE.fullmatch(first) and is_word(first, language))
    return is_first and not _SYLLABLE.fullmatch(second) and is_word(second, language)
