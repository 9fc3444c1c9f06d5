"""How a search compares file names: without regard to case, accents, the kind of apostrophe or Unicode form."""

import re
import unicodedata
from typing import Final

_ACCENTS: Final = re.compile("[\u0300-\u036f\u0591-\u05bd\u05bf\u05c1\u05c2\u05c7\u064b-\u065f\u0670]")
"""The accents of Latin, Greek and Cyrillic, and the optional marks of Hebrew and Arabic.

The marks of other scripts, such as Hindi, Thai and Japanese, are vowels or make another letter, so they still count.
"""
_APOSTROPHES: Final = re.compile("[`\u2018\u2019\u201b\u2032\u02b9\u02bb\u02bc]")
_PLAIN_LETTERS: Final = str.maketrans(
    {"\N{LATIN SMALL LETTER DOTLESS I}": "i", "ø": "o", "ł": "l", "đ": "d", "ħ": "h", "æ": "ae", "œ": "oe"}
)
"""Letters that Unicode does not decompose, as they are typed on a keyboard that lacks them."""


def fold(text: str) -> str:
    """Return the form in which a name and a search are compared.

    Folded names are stored, so a change to this function needs a migration.
    """
    # Typed as an apostrophe, this sign would decompose into a space and an accent.
    folded = text.replace("\N{ACUTE ACCENT}", "'")
    folded = unicodedata.normalize("NFKD", folded).casefold()
    folded = _ACCENTS.sub("", folded).translate(_PLAIN_LETTERS)
    folded = _APOSTROPHES.sub("'", folded)
    return unicodedata.normalize("NFKC", folded)


def search_words(text: str) -> list[str]:
    """Return the parts that a folded name must all contain, in any order. There is at least one."""
    folded = fold(text)
    return list(dict.fromkeys(folded.split())) or [folded]


def folded_filename(filename: str) -> str | None:
    """Return the folded name to store, or None if it is the ASCII name in lower case, which the databases can make."""
    folded = fold(filename)
    return None if filename.isascii() and folded == filename.lower() else folded
