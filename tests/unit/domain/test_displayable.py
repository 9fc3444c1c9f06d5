"""The characters that a name keeps. They are part of stored fingerprints, so a later Unicode must not change them."""

import sys
import unicodedata
from hashlib import sha256

import pytest

from domain.displayable import is_displayable
from domain.job.submission import safe_filename

EVERY_CHARACTER = range(sys.maxunicode + 1)


class LaterCharacter(str):
    """A character that Unicode 17 lacks, as a later Python will see it."""

    def isprintable(self):
        return True


def test_a_character_of_a_later_unicode_is_not_kept():
    assert not is_displayable(LaterCharacter("\U0001faeb"))


def test_a_space_of_a_later_unicode_is_not_kept(monkeypatch):
    monkeypatch.setattr(unicodedata, "category", lambda character: "Zs")
    assert safe_filename("a\u2065b.pdf") == "ab.pdf"


@pytest.mark.slow
def test_the_kept_characters_are_those_of_stored_fingerprints():
    """The hash is that of release 0.16.0 on Python 3.15."""
    kept = "".join(filter(is_displayable, map(chr, EVERY_CHARACTER)))
    assert sha256(kept.encode()).hexdigest() == "c8373cac47be83e3406d80973aec4f7e64bc7ddea714a244a8dda86559eadf9e"
