"""Recognize a hyphen that is printed on both sides of a line's end, as Polish and Portuguese do: "segunda-/-feira"."""

from __future__ import annotations

import re
from typing import Final

_LAST_HYPHEN: Final = re.compile(r"[\w%)\"”»][-\u2010\u2011]")
_FIRST_HYPHEN: Final = re.compile(r"[-\u2010\u2011][^\W_]")
"""Neither the dash of a list, which has a space after it, nor the two hyphens of an option."""


def has_two_hyphens(before: str, after: str) -> bool:
    """Whether one text ends with the hyphen of a word or number, and the next begins with another."""
    return _FIRST_HYPHEN.match(after) is not None and _LAST_HYPHEN.fullmatch(before[-2:]) is not None


def is_split_compound(before: str, after: str) -> bool:
    """Whether a word goes on after two hyphens. Before a digit, the second may be the sign of another number."""
    return has_two_hyphens(before, after) and after[1].isalpha()
