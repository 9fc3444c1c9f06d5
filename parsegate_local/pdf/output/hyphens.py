"""Decide whether a hyphen at the end of a line belongs to its word, or only splits it."""

import re
from collections import Counter
from collections.abc import Iterable
from enum import Enum, auto
from functools import cached_property
from itertools import pairwise
from typing import Any, Final

from parsegate_local.pdf.dictionary import guess_language, is_word
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.words import HYPHENS, PLAIN_HYPHEN, SCATTERED_HYPHEN, UNICODE_HYPHEN

_WORD: Final = re.compile(r"[^\W\d_]+(?:-[^\W\d_]+)*")
_LAST_PART: Final = re.compile(r"[^\W\d_]+$")
_FIRST_PART: Final = re.compile(r"[^\W\d_]+")
_ADDRESS: Final = re.compile(r"@|\w\.\w+/")
_CONJUNCTIONS: Final = {"en": {"and", "or"}, "de": {"und", "oder", "bzw", "sowie", "bis", "als"}}
_ANY_CONJUNCTIONS: Final = frozenset({"and", "or", "und", "oder", "en", "of", "och", "og", "eller", "ja"})
"""Also those of Dutch and the Nordic languages, which suspend hyphens too, but have no word list here."""
_HYPHENATING_LANGUAGES: Final = frozenset({"en", "fr", "pt"})
"""They often join two words with a hyphen. Elsewhere, two words are as likely the parts of an unlisted one."""
_NON_REPEATING_LANGUAGES: Final = frozenset({"de", "en", "fr", "it"})
"""They do not repeat a hyphen on the next line. Portuguese and Spanish do, and so do Polish and its neighbours."""
_SIGNED_NUMBER: Final = re.compile(r"\W*[-−–+]\d")
_GERMAN_ADJECTIVE: Final = re.compile(
    "(?:iert|isch|lich|ig|bar|los|frei|nah|weit|konform|end|zogen|recht|tern|eigen|[ae]nt|iv|al|ell)(?:e[mnrs]?)?$"
)
"""After a name, as in "Linux-basiert", only an adjective has a hyphen and no capital."""
_SYLLABLE: Final = re.compile(
    "ings?|e[dmnrsx]|ers|ly|a[bdln]|ics?|is[tm]s?|ions?|ian|ity|ness|ments?|able|ate|[ae]nt|ize|[lt]er|[ts]on|man|ley"
    "|co[mn]|dis?|de|un|im|p[ae]r|[clmnrst][ai]"
)
"""The word lists have these too, but they are far more often parts of a name or a rare word."""
_LOOSE_PREFIXES: Final = frozenset({"anti", "micro", "multi", "non", "semi"})
"""Writers disagree on whether these take a hyphen."""
_PREFIXES: Final = _LOOSE_PREFIXES | {"post", "pre", "sub"}
_SHORT_PREFIXES: Final = frozenset({"co", "de", "ex", "re", "un"})
"""They are mostly syllables, but some writers spell "co-operate" and "re-enter"."""
_HYPHENATED_FIRSTS: Final = frozenset({
    "self", "well", "long", "short", "high", "low", "full", "part", "cross", "real", "large", "small", "first",
    "second", "third", "one", "two", "three", "four", "five",
})  # fmt: skip
_MIN_LINES_TO_JUDGE: Final = 60
"""A program that hyphenates does so about every tenth line, so this many full lines would show it."""
_MIN_ADDED_HYPHENS: Final = 2
"""A single hyphen may be drawn differently by chance."""
_MIN_WORDS_OF_FULL_LINE: Final = 6
_MIN_LETTERS_OF_REAL_WORD: Final = 4
"""The word lists have almost every shorter string of letters."""
_MIN_PREFIXED_LETTERS: Final = 7
"""As in "non-traditional". Shorter words often make one that never has a hyphen, like "nonsense" or "antithesis"."""
_MAX_GERMAN_PREFIX_LETTERS: Final = 6
"""As in "zurück-geben" and "wider-sprechen", which never have a hyphen."""
_MAX_WORD_LETTERS: Final = 40
_MAX_ADDRESS_CHARACTERS: Final = 200
_MAX_WORDS: Final = 100_000
"""This bounds the memory that a long document takes."""


class Hyphen(Enum):
    """What becomes of a hyphen at the end of a line."""

    DROPPED = auto()
    KEPT = auto()
    LIKELY_DROPPED = auto()
    LIKELY_KEPT = auto()
    SUSPENDED = auto()
    """Kept and followed by a space, as in "pre- and post-war"."""


class Vocabulary:
    """The words of one document, as it spells them within a line."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        self._joints: set[tuple[str, str]] = set()
        self._splits: set[tuple[str, str]] = set()
        self._inner_forms: set[str] = set()
        self._end_forms: Counter[str] = Counter()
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
            if begun:
                self._end_forms[line.words[-1].hyphen_form] += 1
            self._inner_forms.update(word.hyphen_form for word in line.words[: -1 if begun else None])
            words += found
            self._line_count += len(found) >= _MIN_WORDS_OF_FULL_LINE
        self._counts.update(words)
        self._forget_conclusions()
        for compound in (word for word in words if "-" in word):
            self._joints.update(pairwise(compound.split("-")))

    def export(self) -> dict[str, Any]:
        """Return what was learned, in a form that can be sent as JSON."""
        return {
            "counts": self._counts,
            "joints": list(self._joints),
            "splits": list(self._splits),
            "inner_forms": list(self._inner_forms),
            "end_forms": self._end_forms,
            "line_count": self._line_count,
        }

    def merge(self, exported: dict[str, Any]) -> None:
        """Add what another vocabulary has learned."""
        if len(self._counts) > _MAX_WORDS:
            return
        self._counts.update(exported["counts"])
        self._joints.update(map(tuple, exported["joints"]))
        self._splits.update(map(tuple, exported["splits"]))
        self._inner_forms.update(exported["inner_forms"])
        self._end_forms.update(exported["end_forms"])
        self._line_count += exported["line_count"]
        self._forget_conclusions()

    def knows(self, word: str) -> bool:
        """Whether the document or the word list of its language has the word."""
        return word.lower() in self._counts or is_word(word, self._language)

    def knows_joined(self, before: str, after: str) -> bool:
        """Whether the letters on both sides of a hyphen make a known word."""
        parts = _parts(before, after)
        return parts is not None and self.knows("".join(parts))

    def seems_added(self, line: Line) -> bool:
        """Whether the hyphen at the end of a line is drawn like those that the program added."""
        return line.words[-1].hyphen_form in self._added_forms

    def judge(self, before: str, after: str, line: Line) -> Hyphen:
        """Judge the hyphen between the last word of `line`, given without it, and the first word of the next line."""
        hyphen = self._judge_by_words(before, after, has_space=line.ends_with_space)
        form = line.words[-1].hyphen_form
        if hyphen is Hyphen.LIKELY_DROPPED and self.seems_added(line):
            return Hyphen.DROPPED
        if hyphen is Hyphen.KEPT and self.seems_added(line):
            return Hyphen.LIKELY_KEPT  # the words and the drawing disagree
        if hyphen in {Hyphen.LIKELY_DROPPED, Hyphen.LIKELY_KEPT} and self._added_forms and form == PLAIN_HYPHEN:
            hyphen = Hyphen.KEPT
        return Hyphen.LIKELY_KEPT if hyphen is Hyphen.KEPT and after in _ANY_CONJUNCTIONS else hyphen

    def judge_repeated(self, before: str, after: str) -> Hyphen:
        """Judge a hyphen at the end of a line if the next line begins with another. The words come without them."""
        may_repeat = self._language not in _NON_REPEATING_LANGUAGES
        if after[0].isdecimal():
            # The second may be a minus, as in "-10--5".
            is_repeated = may_repeat and not _SIGNED_NUMBER.match(before)
            return Hyphen.LIKELY_DROPPED if is_repeated else Hyphen.LIKELY_KEPT
        if may_repeat:
            return Hyphen.DROPPED
        # Two hyphens are a typed dash, unless they are in a foreign word.
        parts = _parts(before, after)
        if parts is None:
            return Hyphen.LIKELY_KEPT
        are_known = [is_word(part, self._language) for part in parts]
        if all(are_known):
            return Hyphen.KEPT
        return Hyphen.LIKELY_KEPT if any(are_known) else Hyphen.DROPPED

    def _judge_by_words(self, before: str, after: str, *, has_space: bool) -> Hyphen:
        parts = _parts(before, after)
        if parts is None or _ADDRESS.search(before[-_MAX_ADDRESS_CHARACTERS:]):
            return Hyphen.KEPT
        first, second = parts[0].lower(), parts[1].lower()
        if (first, second) in self._joints:
            return Hyphen.KEPT
        if first + second in self._counts:
            return Hyphen.DROPPED
        if _changes_case(*parts):
            return Hyphen.KEPT
        if is_word(first + second, self._language):
            return self._judge_listed(first, second, is_capitalized=parts[0].istitle())
        if after.rstrip(".") in _CONJUNCTIONS.get(self._language, ()):
            return Hyphen.SUSPENDED
        if after == "to":  # "five- to six-year", but "how-to"
            return Hyphen.SUSPENDED if has_space else Hyphen.LIKELY_KEPT
        return self._judge_unlisted(first, second, is_capitalized=parts[0].istitle())

    def _judge_listed(self, first: str, second: str, *, is_capitalized: bool) -> Hyphen:
        """The parts make a listed word, which some writers still spell with a hyphen."""
        if self._is_plainly_split(first, second):
            return Hyphen.DROPPED
        if self._never_splits_words:
            return Hyphen.KEPT
        if first in _LOOSE_PREFIXES:
            is_prefixed = self._language == "en" and len(second) >= _MIN_PREFIXED_LETTERS and self.knows(second)
            return Hyphen.KEPT if is_prefixed and not self._splits_words else Hyphen.LIKELY_KEPT
        if not self._splits_words:
            return Hyphen.LIKELY_DROPPED
        # Only the English list can be trusted with compounds. The others have "rendezvous" and "schwarzweiß".
        if self._language == "de":
            is_compound = not is_capitalized and len(first) > _MAX_GERMAN_PREFIX_LETTERS
        else:
            is_compound = self._language != "en" and min(len(first), len(second)) >= _MIN_LETTERS_OF_REAL_WORD
        return Hyphen.LIKELY_DROPPED if is_compound else Hyphen.DROPPED

    def _judge_unlisted(self, first: str, second: str, *, is_capitalized: bool) -> Hyphen:
        """The parts make no known word: they are a compound, or a rare word or name that was split."""
        if len(first) == 1 or len(second) == 1:
            return Hyphen.KEPT
        if self._language == "de" and is_capitalized and not _GERMAN_ADJECTIVE.search(second):
            return Hyphen.DROPPED if self._splits_words else Hyphen.LIKELY_DROPPED
        if self._never_splits_words:
            return Hyphen.KEPT
        if self._are_words(first, second):
            is_sure = self._language in _HYPHENATING_LANGUAGES and not self._splits_words
            is_sure |= self._language == "en" and _is_usually_hyphenated(first, second)
            return Hyphen.KEPT if is_sure else Hyphen.LIKELY_KEPT
        has_word = any(len(part) >= _MIN_LETTERS_OF_REAL_WORD and self.knows(part) for part in (first, second))
        return Hyphen.DROPPED if self._language and self._splits_words and not has_word else Hyphen.LIKELY_DROPPED

    def _are_words(self, first: str, second: str) -> bool:
        is_first = first in _PREFIXES or (not _SYLLABLE.fullmatch(first) and self.knows(first))
        return is_first and not _SYLLABLE.fullmatch(second) and self.knows(second)

    def _is_plainly_split(self, first: str, second: str) -> bool:
        """Whether the parts make a known word that nobody writes with a hyphen."""
        if not self.knows(first + second) or self._are_words(first, second):
            return False
        return not (first in _SHORT_PREFIXES and len(second) >= _MIN_LETTERS_OF_REAL_WORD and self.knows(second))

    @cached_property
    def _language(self) -> str:
        return guess_language(self._counts)

    @cached_property
    def _splits_words(self) -> bool:
        """Whether the program that made the document hyphenates."""
        return any(self._is_plainly_split(first, second) for first, second in self._splits)

    @property
    def _added_forms(self) -> set[str]:
        """The forms of the hyphens that the program added, if it draws them unlike any hyphen within a line."""
        if not any(self._inner_forms):
            return set()
        repeated = {form for form, count in self._end_forms.items() if count >= _MIN_ADDED_HYPHENS}
        if SCATTERED_HYPHEN in {*self._inner_forms, *self._end_forms}:
            repeated &= {UNICODE_HYPHEN}  # where words are drawn in pieces, only another character tells
        return repeated - self._inner_forms - {PLAIN_HYPHEN}

    @property
    def _never_splits_words(self) -> bool:
        """Whether the document seems to have no automatic hyphenation.

        Most word processors and browsers break a line only at a hyphen that is already there.
        """
        return self._line_count >= _MIN_LINES_TO_JUDGE and bool(self._language) and not self._splits_words

    def _forget_conclusions(self) -> None:
        for name in ("_language", "_splits_words"):
            vars(self).pop(name, None)


def _parts(before: str, after: str) -> tuple[str, str] | None:
    """Return the letters on both sides of a hyphen, or None if one side has none."""
    first = _LAST_PART.search(before[-_MAX_WORD_LETTERS:])
    second = _FIRST_PART.match(after)
    return (first[0], second[0]) if first and second else None


def _is_usually_hyphenated(first: str, second: str) -> bool:
    """Whether two words usually keep their hyphen.

    As in "long-term" and "tax-related", but not in "data-set" or "multi-brand", which are also written as one.
    """
    is_participle = len(second) > _MIN_LETTERS_OF_REAL_WORD and second.endswith("ed")
    return first in _HYPHENATED_FIRSTS or (first not in _PREFIXES and is_participle)


def _changes_case(first: str, second: str) -> bool:
    """Whether the case changes at a hyphen, as in "anti-American" and "NATO-led"."""
    if len(first) > 1 and first.isupper() != second[0].isupper():
        return True
    return len(second) > 1 and second.istitle()
