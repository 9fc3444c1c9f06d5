"""Word lists, for the decisions that a page's geometry cannot make."""

from __future__ import annotations

import gzip
from collections.abc import Mapping
from functools import lru_cache
from importlib.resources import files
from typing import Final

_COMMON_WORDS: Final = {
    "en": ("the", "of", "and", "to", "is", "that", "with"),
    "fr": ("les", "des", "et", "est", "une", "dans", "pour"),
    "pt": ("não", "uma", "com", "os", "ao", "em", "são"),
    "es": ("el", "los", "las", "y", "del", "por", "una"),
    "de": ("der", "die", "und", "das", "nicht", "ist", "mit"),
}
_LISTED: Final = frozenset({"en", "fr", "pt"})
"""The languages that join lower-case words with hyphens. In the others, such a hyphen only splits a word."""


def guess_language(word_counts: Mapping[str, int]) -> str:
    """Return the code of the language whose most common words occur most often. English wins a tie."""
    return max(_COMMON_WORDS, key=lambda code: sum(word_counts.get(word, 0) for word in _COMMON_WORDS[code]))


def has_word_list(language: str) -> bool:
    """Whether `is_word` knows any words of the language."""
    return language in _LISTED


def is_word(word: str, language: str) -> bool:
    """Whether the language's list has the word. False if there is no list."""
    return has_word_list(language) and word.lower().encode("utf-8", "replace") in _words(language)


@lru_cache(maxsize=1)
def _words(language: str) -> frozenset[bytes]:
    """Read the keys of pyspellchecker's list, a JSON object. Its own loader takes four times as long."""
    listed = gzip.decompress(files("spellchecker").joinpath(f"resources/{language}.json.gz").read_bytes())
    return frozenset(listed.split(b'"')[1::2])
