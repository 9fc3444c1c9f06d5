"""Put the lines of Arabic or Hebrew text in reading order, by the places of their glyphs.

PDFium's own order is wrong wherever a line is drawn in several pieces.
"""

import re
import unicodedata
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.layout.spaces import MIN_SPACE_EM
from parsegate_local.pdf.writing_systems import RIGHT_TO_LEFT
from parsegate_local.writing.clean_text import clean

_MAX_LINE_SHIFT_EM: Final = 0.6
"""A glyph whose baseline is further off begins another line."""
_RIGHT_TO_LEFT_LETTER: Final = re.compile(rf"(?!\d)[{RIGHT_TO_LEFT}]")
_LAM_ALEF: Final = re.compile("ل[اأإآ]")
# A line is matched as one letter for each glyph: R or L for a letter's direction, D for a digit, S for a sign that
# joins digits, and N for anything else.
_LEFT_TO_RIGHT_RUN: Final = re.compile(r"L(?:[LDSN]*[LD])?|D(?:S?D)*")
_RIGHT_TO_LEFT_RUN: Final = re.compile(r"R(?:[RSN]*R)?")


def read_lines(glyphs: list[Glyph]) -> str:
    """Return the text, with its lines in the order in which they are drawn."""
    _restore_ligatures(glyphs)
    lines = [[glyphs[0]]]
    level = glyphs[0].baseline
    for glyph in glyphs[1:]:
        if not _is_mark(glyph):
            if abs(glyph.baseline - level) > _MAX_LINE_SHIFT_EM * glyph.style.size:
                lines.append([])
            level = glyph.baseline
        lines[-1].append(glyph)
    return clean("\n".join(map(_read_line, lines)))


def _restore_ligatures(glyphs: list[Glyph]) -> None:
    """PDFium reverses the letters of a ligature with those of its line, unless the file names it by one character.

    Arabic always joins lam and alef, so that pair shows which of the two a font does.
    """
    ligatures = [glyph for glyph in glyphs if len(glyph.text) > 1 and _RIGHT_TO_LEFT_LETTER.match(glyph.text)]
    in_order = {glyph.style.font for glyph in ligatures if _LAM_ALEF.fullmatch(glyph.text)}
    for glyph in ligatures:
        if glyph.style.font not in in_order:
            glyph.text = glyph.text[::-1]


def _is_mark(glyph: Glyph) -> bool:
    return all(map(unicodedata.combining, glyph.text))


def _read_line(glyphs: list[Glyph]) -> str:
    texts = _from_left_to_right(glyphs)
    kinds = "".join(map(_kind, texts))
    if kinds.count("L") > kinds.count("R") and not kinds.rstrip("SN").endswith("R"):
        runs = _RIGHT_TO_LEFT_RUN.finditer(kinds)
        order = 1
    else:
        runs = _LEFT_TO_RIGHT_RUN.finditer(kinds)
        order = -1 if "R" in kinds else 1
    if "R" in kinds:
        for run in runs:
            texts[run.start() : run.end()] = reversed(texts[run.start() : run.end()])
    return "".join(texts[::order])


def _from_left_to_right(glyphs: list[Glyph]) -> list[str]:
    """Return the letters, each with the vowel marks that stand on it, and the spaces between them."""
    letters = sorted([glyph for glyph in glyphs if not _is_mark(glyph)] or glyphs, key=lambda glyph: glyph.start)
    texts = {glyph: glyph.text for glyph in letters}
    for mark in (glyph for glyph in glyphs if glyph not in texts):
        texts[min(letters, key=lambda glyph: abs(glyph.centre - mark.centre))] += mark.text
    found = [texts[letters[0]]]
    for last, glyph in pairwise(letters):
        if glyph.start - last.end > MIN_SPACE_EM * glyph.style.size:
            found.append(" ")
        found.append(texts[glyph])
    return found


def _kind(text: str) -> str:
    if text[0].isdecimal():
        return "D"
    if _RIGHT_TO_LEFT_LETTER.match(text):
        return "R"
    if text[0].isalpha():
        return "L"
    return "S" if text in ".,:/-" else "N"
