"""The SYMBOL and EQ fields of DOCX, DOC and RTF. Word draws them from their code, and stores no result."""

import re
from typing import Final

from parsegate_local.office.unread import note_equation, note_missing_sign
from parsegate_local.writing.symbol_fonts import inserted_sign

_SYMBOL_CODE: Final = re.compile(r"\s*SYMBOL\s+(?:0x(?P<hex>[0-9a-f]{1,4})|(?P<decimal>[0-9]{1,5}))", re.I)
_FONT_SWITCH: Final = re.compile(r'\\f\s*("[^"]*"|[^\s\\]+)', re.I)
_EQUATION_CODE: Final = re.compile(r"\s*EQ\b\s*\S", re.I)
_RUBY_CODE: Final = re.compile(r"\s*EQ\s[^(]*\\o[^(]*\(\\s\\(?:up|do) ?\d*\([^()]*\)[,;](.*)\)\s*", re.I | re.S)
"""Such as ``EQ \\* jc2 \\o\\ad(\\s\\up 9(とうきょう),東京)``."""


def computed_text(code: str, font: str) -> str:
    """Return what a field without a result shows: a sign, or the words of ruby. An equation gets a caveat.

    Args:
        font: that of the text around the field.
    """
    if inserted := symbol_field(code, font):
        font, number = inserted
        sign = inserted_sign(font, number)
        if not sign:
            note_missing_sign(font)
        return sign
    if ruby := _RUBY_CODE.fullmatch(code):
        return ruby[1]
    if is_equation_field(code):
        note_equation()
    return ""


def symbol_field(code: str, font: str = "") -> tuple[str, int] | None:
    """Return the font and character of a code such as ``SYMBOL 163 \\f "Symbol"``, or None for another field."""
    field = _SYMBOL_CODE.match(code)
    if field is None:
        return None
    if switch := _FONT_SWITCH.search(code):
        font = switch[1].strip('"')
    if field["hex"]:
        return font, int(field["hex"], 16)
    return font, int(field["decimal"])


def is_equation_field(code: str) -> bool:
    """Whether a field draws an equation. Ruby is stored in the same kind of field."""
    return bool(_EQUATION_CODE.match(code)) and not _RUBY_CODE.fullmatch(code)
