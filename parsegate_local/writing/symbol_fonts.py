"""The common signs of the symbol fonts, which show something else than their characters, such as π for p."""

import re
from typing import Final

from parsegate_local.caveats import Caveat, note_caveat

_SYMBOL_FONT: Final = re.compile(r"symbol|(?:wing|web)dings.*|.*dingbats|mt extra|marlett", re.I)
_SIGNS: Final = {
    "wingdings": {
        **{0x6F: "☐", 0xA8: "☐", 0x78: "☒", 0xFD: "☒", 0xFE: "☑", 0xFB: "✗", 0xFC: "✓"},
        **{0x6C: "●", 0x6E: "■", 0x9F: "•", 0xA7: "▪", 0x75: "◆", 0x76: "❖", 0x77: "⬥", 0xD8: "➢"},
        **{0x6D: "❍", 0x70: "◻", 0x71: "❑", 0x72: "❒", 0x9E: "·", 0xA1: "○", 0xA4: "◉", 0xAB: "★"},
        **{0x21: "✏", 0x22: "✂", 0x28: "☎", 0x29: "✆", 0x2A: "✉", 0x3F: "✍", 0x45: "☜", 0x46: "☞"},
        **dict(enumerate("☺😐☹", start=0x4A)),
        **dict(enumerate("⓪①②③④⑤⑥⑦⑧⑨⑩⓿❶❷❸❹❺❻❼❽❾❿", start=0x80)),
        **dict(enumerate("←→↑↓↖↗↙↘←→↑↓↖↗↙↘⇦⇨⇧⇩⬄⇳", start=0xDF)),
    },
    "wingdings 2": {0xA3: "☐", 0x51: "☒", 0x52: "☑", 0x53: "☒", 0x54: "☒", 0x4F: "✗", 0x50: "✓"},
    "symbol": {
        **dict(enumerate("!∀#∃%&∋()∗+,−./0123456789:;<=>?", start=0x21)),
        **dict(enumerate("≅ΑΒΧΔΕΦΓΗΙϑΚΛΜΝΟΠΘΡΣΤΥςΩΞΨΖ[∴]⊥_", start=0x40)),
        **dict(enumerate("‾αβχδεφγηιϕκλμνοπθρστυϖωξψζ{|}∼", start=0x60)),
        **dict(enumerate("ϒ′≤⁄∞ƒ♣♦♥♠↔←↑→↓°±″≥×∝∂•÷≠≡≈…⏐⎯↵", start=0xA1)),
        **dict(enumerate("ℵℑℜ℘⊗⊕∅∩∪⊃⊇⊄⊂⊆∈∉∠∇®©™∏√⋅¬∧∨⇔⇐⇑⇒⇓", start=0xC0)),
        **dict(enumerate("◊⟨®©™∑⎛⎜⎝⎡⎢⎣⎧⎨⎩⎪", start=0xE0)),
        **dict(enumerate("⟩∫⌠⎮⌡⎞⎟⎠⎤⎥⎦⎫⎬⎭", start=0xF1)),
    },
}
_ENCODED: Final = re.compile("[!-\x9f¡-ÿ\uf020-\uf0ff]")
"""A symbol font has its signs in place of Latin-1, and again in the private use area."""
_PRIVATE: Final = re.compile("[\uf020-\uf0ff]")
_DECORATIONS: Final = frozenset(" •·▪●■◆❖⬥➢")
"""A text says the same without these."""
_LOOKALIKES: Final = {"−": "-", "∗": "*", "∼": "~"}
_TEXT_FONT: Final = re.compile(r"arial|calibri|cambria|courier|helvetica|tahoma|times|verdana|\(normal text\)", re.I)
"""Any other font that a symbol is inserted from may have an encoding of its own."""
_TICKS: Final = frozenset("✓✔✅√✗✘✕✖❌❎×☐☑☒+")
"""A bullet that is one of these says something about its item."""
_WEBDINGS_TICKS: Final = {0x61: "✓", 0x72: "✗"}


def is_symbol_font(font: str) -> bool:
    """Whether a font has an encoding of its own."""
    return _SYMBOL_FONT.fullmatch(font) is not None


def symbol(font: str, code: int) -> str:
    """Return the sign that a symbol font shows for a character code, or an empty string if it is not known."""
    if code & 0xFF == ord(" "):
        return " "
    return _SIGNS.get(font.lower(), {}).get(code & 0xFF, "")


def inserted_sign(font: str, code: int) -> str:
    """Return the sign of a symbol that Word inserted from any font, or an empty string if it is not known."""
    if 0xFF < code <= 0xFFFF and chr(code).isprintable():
        return chr(code)
    if code in range(0x20, 0x100) and _TEXT_FONT.match(font):
        return bytes([code]).decode("cp1252", errors="ignore")
    return symbol(font, code)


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


def decode_mixed(text: str, *, ascii_font: str, latin_font: str, private_font: str) -> str:
    """Decode a text that has one font for ASCII, one for the rest of Latin-1, and one for the private use area."""

    def decode(found: re.Match[str]) -> str:
        character = found[0]
        if character.isascii():
            return decode_symbols(ascii_font, character)
        return decode_symbols(private_font if _PRIVATE.match(character) else latin_font, character)

    if not any(map(is_symbol_font, {ascii_font, latin_font, private_font})):
        return text
    return _ENCODED.sub(decode, text)


def private_characters(text: str) -> str:
    """Return the characters of a text that mean something only in a symbol font."""
    return "".join(_PRIVATE.findall(text))


def is_decoration(sign: str) -> bool:
    """Whether a sign is a space or a plain bullet."""
    return sign in _DECORATIONS


def is_misread(font: str, text: str) -> bool:
    """Whether a text says something else unless it is decoded. Symbol has the usual digits and punctuation."""
    if not is_symbol_font(font):
        return False
    for character in set(_ENCODED.findall(text)):
        sign = symbol(font, ord(character))
        if _LOOKALIKES.get(sign, sign) != character and not is_decoration(sign):
            return True
    return False


def tick(font: str, bullet: str) -> str:
    """Return a list's bullet if it is a tick, a cross or a box, and otherwise an empty string."""
    sign = bullet.removesuffix("\ufe0f")  # which selects the emoji
    if is_symbol_font(font) and _ENCODED.fullmatch(sign):
        code = ord(sign) & 0xFF
        sign = _WEBDINGS_TICKS.get(code, "") if font.lower() == "webdings" else symbol(font, code)
    return sign if sign in _TICKS else ""
