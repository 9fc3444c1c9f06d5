"""How a search compares file names: without regard to case or Unicode form, in every script."""

from __future__ import annotations

import unicodedata


def fold(text: str) -> str:
    """Return the form in which a name and a search are compared. Accents still count.

    Folded names are stored, so a change to this function needs a migration.
    """
    folded = unicodedata.normalize("NFKD", text).casefold()
    # Turkish pairs its dotted and dotless letter i with other capitals than English does, so all four count as one.
    folded = folded.replace("i\N{COMBINING DOT ABOVE}", "i").replace("\N{LATIN SMALL LETTER DOTLESS I}", "i")
    return unicodedata.normalize("NFKC", folded)


def folded_filename(filename: str) -> str | None:
    """Return the folded name to store, or None for an ASCII name, which both databases can fold themselves."""
    return None if filename.isascii() else fold(filename)
