"""Word lists, for the decisions that a page's geometry cannot make."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from spellchecker import SpellChecker

_COMMON_WORDS: Final = {
    "en": ("the", "of", "and", "is", "that", "with", "for", "any"),
    "fr": ("les", "des", "et", "est", "une", "dans", "pour", "du"),
    "pt": ("não", "uma", "com", "os", "ao", "em", "são"),
    "es": ("el", "los", "las", "y", "del", "por", "una"),
    "it": ("il", "di", "che", "per", "della", "sono", "gli"),
    "de": ("der", "die", "und", "das", "nicht", "ist", "mit"),
}
LANGUAGES: Final = frozenset(_COMMON_WORDS)
_MIN_COMMON_SHARE: Final = 0.03
"""A language's common words are about a tenth of its prose. With far fewer, the text is in another language."""


def guess_language(word_counts: Mapping[str, int]) -> str:
    """Return the code of a text's language, or "" if it is none of those that have a word list."""
    counts = {code: sum(word_counts.get(word, 0) for word in words) for code, words in _COMMON_WORDS.items()}
    likeliest = max(counts, key=counts.__getitem__)
    return likeliest if counts[likeliest] >= _MIN_COMMON_SHARE * sum(word_counts.values()) else ""


def is_word(word: str, language: str) -> bool:
    """Whether the language's list has the word. False if `language` is empty."""
    return bool(language) and word in _words(language)


@lru_cache(maxsize=2)  # English, and the document's own language
def _words(language: str) -> SpellChecker:
    return SpellChecker(language)
