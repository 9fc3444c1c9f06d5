"""Recognize a hyphen that is printed on both sides of a line's end, as Polish and Portuguese do: "segunda-/-feira"."""

import re
from typing import Final

_LAST_HYPHEN: Final = re.compile(r"[\w%)\"”»][-\u2010\u2011]")
_FIRST_HYPHEN: Final = re.compile(r"[-\u2010\u2011][^\W_]")
"""Neither the dash of a list, which has a space after it, nor the two hyphens of an option."""


def has_two_hyphens(before: str, after: str) -> bool:
    """Whether one text ends with the hyphen of a word or number, and the next begins with another."""
    return _FIRST_HYPHEN.match(after) is not None and _LAST_HYPHEN.fullmatch(before[-2:]) is not None


def may_be_item(line: str) -> bool:
    """Whether a line begins like an item of a list or a dialogue, so that the next one's hyphen may begin another."""
    return _FIRST_HYPHEN.match(line) is not None


def is_split_compound(upper: str, lower: str) -> bool:
    """Whether a word of one line goes on in the next after two hyphens. Before a digit, the second may be a minus."""
    return has_two_hyphens(upper, lower) and lower[1].isalpha() and not may_be_item(upper)
