"""Accept the ways in which people spell a name from a fixed list, such as a tier, and find near matches."""

import difflib
import re
import unicodedata
from collections.abc import Iterable
from typing import Final

from pydantic import BeforeValidator

_SEPARATORS: Final = re.compile(r"[\s_\-\u2010-\u2015]+")
_SYNONYMS: Final = {"canceled": "cancelled", "daily": "day", "monthly": "month"}
_FALLBACKS: Final = {"local": "mock"}
"""Other names that count only in a list that does not have them itself."""
_BOOLEANS: Final = {
    **dict.fromkeys(("true", "yes", "on", "1", "t", "y"), True),
    **dict.fromkeys(("false", "no", "off", "0", "f", "n"), False),
}
_MAX_CHARS: Final = 100
_MIN_SIMILARITY: Final = 0.65
"""Low enough for one wrong letter in a name of three."""


def canonical_name[T](value: T, names: Iterable[str]) -> T | str:
    """Return the name that `value` spells, ignoring case, spaces, hyphens and underscores.

    Any other value is returned unchanged, so that the caller's own validation reports it as it was typed.
    """
    if not isinstance(value, str) or len(value) > _MAX_CHARS:
        return value
    folded, known = _fold(value), {_fold(name): str(name) for name in names}
    return known.get(folded) or known.get(_FALLBACKS.get(folded, folded), value)


def spelled_as(names: Iterable[str]) -> BeforeValidator:
    """Return a pydantic validator that applies `canonical_name`."""
    known = tuple(names)
    return BeforeValidator(lambda value: canonical_name(value, known))


def near_match(name: str, known: Iterable[str]) -> str | None:
    """Return the known name that a person most likely meant, or None if none is similar."""
    by_folded = {_fold(each): each for each in sorted(known)}
    matches = difflib.get_close_matches(_fold(name[:_MAX_CHARS]), by_folded, n=1, cutoff=_MIN_SIMILARITY)
    return by_folded[matches[0]] if matches else None


def spelling_advice(name: str, known: Iterable[str]) -> str:
    """Return a sentence about a name that matches nothing, with its near match if it has one."""
    match = near_match(name, known)
    return "Check the spelling, including upper and lower case." if match is None else f"Did you mean {match!r}?"


def parse_boolean(text: str) -> bool:
    """Parse true or false, yes or no, on or off, or 1 or 0, in any case. Raise `ValueError` for anything else."""
    value = _BOOLEANS.get(text.strip().lower())
    if value is None:
        raise ValueError("must be true or false")
    return value


def _fold(text: str) -> str:
    folded = _SEPARATORS.sub("", unicodedata.normalize("NFKC", text)).lower()
    return _SYNONYMS.get(folded, folded)
