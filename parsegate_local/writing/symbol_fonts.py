"""The common signs of the symbol fonts, which show something else than their characters, such as π for p."""

from __future__ import annotations

import re
from typing import Final

from parsegate_local.caveats import Caveat, note_caveat

_SYMBOL_FONT: Final = re.compile(r"symbol|(?:wing|web)dings.*|.*dingbats|mt extra|marlett", re.I)
_SIGNS: Final = {
    "wingdings": {
        **{0x6F: "☐", 0xA8: "☐", 0x78: "☒", 0xFD: "☒", 0xFE: "☑", 0xFB: "✗", 0xFC: "✓", 0xE0: "→"},
        **{0x6C: "●", 0x6E: "■", 0x9F: "•", 0xA7: "▪"},
    },
    "wingdings 2": {0xA3: "☐", 0x51: "☒", 0x52: "☑", 0x53: "☒", 0x54: "☒", 0x4F: "✗", 0x50: "✓"},
    "symbol": {
        **{ord(sign): sign for sign in "0123456789!#%&()*+,./:;<=>?[]"},
        **dict(enumerate("ΑΒΧΔΕΦΓΗΙϑΚΛΜΝΟΠΘΡΣΤΥςΩΞΨΖ", start=0x41)),
        **dict(enumerate("αβχδεφγηιϕκλμνοπθρστυϖωξψζ", start=0x61)),
        **{0xA3: "≤", 0xAE: "→", 0xB0: "°", 0xB1: "±", 0xB3: "≥", 0xB4: "×", 0xB9: "≠", 0xBB: "≈"},
        **{0x2D: "−", 0xB7: "•", 0xD6: "√"},
    },
}
_ENCODED: Final = re.compile("[!-\x9f¡-ÿ\uf021-\uf0ff]")
"""A symbol font has its signs in place of Latin-1, and again in the private use area."""
_TICKS: Final = frozenset("✓✔✅√✗✘✕✖❌❎×☐☑☒+")
"""A bullet that is one of these says something about its item."""
_WEBDINGS_TICKS: Final = {0x61: "✓", 0x72: "✗"}


def is_symbol_font(font: str) -> bool:
    """Whether a font has an encoding of its own."""
    return _SYMBOL_FONT.fullmatch(font) is not None


def symbol(font: str, code: int) -> str:
    """Return the sign that a symbol font shows for a character code, or an empty string if it is not known."""
    return _SIGNS.get(font.lower(), {}).get(code & 0xFF, "")


def decode_symbols(font: str, text: str) -> str:
    """Return what a text looks like in a font. Characters with an unknown sign stay as they are, and get a caveat."""

    def decode(character: re.Match[str]) -> str:
        if sign := symbol(font, ord(character[0])):
            return sign
        note_caveat(
            Caveat.SYMBOL_FONT, f"Some signs in the font {font[:40]} appear as the letters that they are stored as."
        )
        return character[0]

    return _ENCODED.sub(decode, text) if is_symbol_font(font) else text


def tick(font: str, bullet: str) -> str:
    """Return a list's bullet if it is a tick, a cross or a box, and otherwise an empty string."""
    sign = bullet.removesuffix("\ufe0f")  # which selects the emoji
    if is_symbol_font(font) and _ENCODED.fullmatch(sign):
        code = ord(sign) & 0xFF
        sign = _WEBDINGS_TICKS.get(code, "") if font.lower() == "webdings" else symbol(font, code)
    return sign if sign in _TICKS else ""
