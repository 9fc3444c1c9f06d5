"""Read the number of a heading, which shows its place in the outline."""

import re
from collections.abc import Collection
from enum import IntEnum
from typing import Final


class Numbering(IntEnum):
    """The ways to count headings, in their customary order: I., A., 1., 1.1, a., (1)."""

    ROMAN = 0
    """Also a named division, such as "Article 2"."""
    CAPITAL = 1
    ARABIC = 2
    DOTTED = 3
    """Each further dot counts one more."""
    SMALL_LETTER = 20
    BRACKETED = 21
    """Also small Roman numerals."""
    NONE = 22


_DOTTED: Final = re.compile(r"(?:[^\W\d_]+ |§ ?)?(?:\d{1,2}|[A-Z])((?:\.\d{1,2}){1,9})\b")
_DIVISIONS: Final = "part|chapter|article|annex|appendix|attachment|exhibit|schedule"
_PATTERNS: Final = {
    Numbering.ROMAN: re.compile(rf"[IVX]+[.)] |(?i:{_DIVISIONS}) (?:[IVX]+|[A-Z]|\d+)\b"),
    Numbering.CAPITAL: re.compile(r"[A-Z][.)] "),
    Numbering.ARABIC: re.compile(r"(?:(?i:section|item|clause) |§ ?)?\d{1,2}\b"),
    Numbering.BRACKETED: re.compile(r"\((?:\d{1,2}|[ivx]+|[A-Z])\) |[ivx]+[.)] "),
    Numbering.SMALL_LETTER: re.compile(r"\(?[a-z][.)] "),
}
_NUMERAL_OR_LETTER: Final = re.compile(r"(\(?)([IVXivx])([.)] )")


def numbering_of(text: str, others: Collection[str] = ()) -> int:
    """Return a `Numbering`. "I." is a letter if one of `others`, the nearby headings, begins with "H." or "J."."""
    if dotted := _DOTTED.match(text):
        return Numbering.ARABIC + dotted[1].removesuffix(".0").count(".")
    if found := _NUMERAL_OR_LETTER.match(text):
        neighbours = tuple(f"{found[1]}{chr(ord(found[2]) + step)}{found[3]}" for step in (-1, 1))
        if any(other.startswith(neighbours) for other in others):
            return Numbering.CAPITAL if found[2].isupper() else Numbering.SMALL_LETTER
    return next((numbering for numbering, pattern in _PATTERNS.items() if pattern.match(text)), Numbering.NONE)


def is_dotted(numbering: int) -> bool:
    """Whether it is that of "2.1", "A.3.2" or "Section 4.02"."""
    return Numbering.DOTTED <= numbering < Numbering.SMALL_LETTER
