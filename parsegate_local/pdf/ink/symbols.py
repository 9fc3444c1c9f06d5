"""Decode the font Symbol, whose signs Word and others store as private characters: U+F06D for μ."""

import re
from collections.abc import Iterable
from typing import Final

from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.style import Font
from parsegate_local.writing.symbol_fonts import symbol

_NAME: Final = re.compile(r"(?:[A-Z]{6}\+)?Symbol ?(?:MT|PS)?(?:[-,].*)?")
"""OpenSymbol and Segoe UI Symbol have other signs."""
SIGNS: Final = {chr(code): sign for code in range(0xF021, 0xF100) if (sign := symbol("Symbol", code))}
"""By their private characters."""


def is_symbol(font: Font) -> bool:
    """Whether a font has the name of Symbol."""
    return _NAME.fullmatch(font.name) is not None


def decode_unchecked(glyphs: Iterable[Glyph]) -> None:
    """Decode glyphs by the name of their font alone. This is for those whose shapes are not compared."""
    for glyph in glyphs:
        if glyph.text in SIGNS and is_symbol(glyph.style.font):
            glyph.text = SIGNS[glyph.text]
