"""Finds where two results of a page differ in their words, numbers, punctuation or order."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from enum import StrEnum
from typing import Final

from parsegate.cli.compare.words import Word

MAX_EXACT_WORDS: Final = 5000
"""On longer pages, frequent words are not used as anchors, because that takes quadratic time."""


class Kind(StrEnum):
    """What a difference changes, from the most to the least serious."""

    NUMBERS = "numbers"
    WORDS = "words"
    ORDER = "order"
    PUNCTUATION = "punctuation"


@dataclass(frozen=True)
class Passage:
    """A stretch of both results. `kind` is None where they agree."""

    local: Sequence[Word]
    provider: Sequence[Word]
    kind: Kind | None = None


def align(local: Sequence[Word], provider: Sequence[Word]) -> list[Passage]:
    """Divide two results into passages that agree and passages that differ."""
    is_long = max(len(local), len(provider)) > MAX_EXACT_WORDS
    matcher = SequenceMatcher(None, [word.key for word in local], [word.key for word in provider], autojunk=is_long)
    spans = [(tag == "equal", local[a:b], provider[c:d]) for tag, a, b, c, d in matcher.get_opcodes()]
    surplus = Counter(word.key for word in local)
    surplus.subtract(word.key for word in provider)
    unbalanced = {key for key, number in surplus.items() if number}
    return [
        Passage(ours, theirs, None if is_equal else _kind([*ours, *theirs], unbalanced))
        for is_equal, ours, theirs in spans
    ]


def _kind(words: Sequence[Word], unbalanced: set[tuple[str, str, bool]]) -> Kind:
    """Classify a difference. Words that both results have equally often have only moved."""
    changed = "".join(word.text for word in words if word.key in unbalanced)
    if any(map(str.isdigit, changed)):
        return Kind.NUMBERS
    if any(map(str.isalpha, changed)):
        return Kind.WORDS
    has_moved = any(character.isalnum() for word in words for character in word.text)
    return Kind.ORDER if has_moved else Kind.PUNCTUATION
