"""Finds the symbol fonts of an RTF document, and decodes the text in them."""

import re
from typing import Final

from parsegate_local.office.rtf.groups import group_end, outside_groups
from parsegate_local.writing.symbol_fonts import decode_symbols, is_symbol_font

_FONT_NUMBER: Final = re.compile(rb"\\f([0-9]{1,10})")
_NOT_IN_NAME: Final = re.compile(rb"\{\\\*[^{}]*\}|\\[a-z]+-?[0-9]* ?|[{}\r\n]")
_DEFINITION: Final = re.compile(rb"\{(?:\\\*)?\\(?:fonttbl|stylesheet|listtable|listoverridetable|listtext|pntext)")
_CHARACTER: Final = re.compile(
    rb"\\u(?P<unicode>-?[0-9]{1,10}) ?|\\'(?P<hex>[0-9a-fA-F]{2})|\\[a-z]+ ?|\\[~_-]|\\?(?P<byte>[^\r\n])"
)
_NOT_IN_SYMBOL: Final = range(0x80, 0xA0)
"""The font Symbol has no signs where Windows has its dashes, quotation marks and bullet."""


def used_symbol_fonts(data: bytes) -> dict[int, str]:
    """Return the symbol fonts by their numbers, except those that only the bullets of lists use."""
    start = data.find(b"\\fonttbl")
    if start < 0:
        return {}
    entries = _FONT_NUMBER.split(data[start : group_end(data, start)])
    fonts = {}
    for number, entry in zip(entries[1::2], entries[2::2], strict=True):
        name = _NOT_IN_NAME.sub(b"", entry).partition(b";")[0].strip().decode("latin-1")
        if is_symbol_font(name):
            fonts[int(number)] = name
    if not fonts:
        return {}
    used = set(map(int, _FONT_NUMBER.findall(b"".join(outside_groups(data, _DEFINITION)))))
    return {number: name for number, name in fonts.items() if number in used}


def decode_rtf_symbols(font: str, text: bytes, fallback_length: int) -> bytes:
    """Return a piece of text with the signs that its font shows.

    Args:
        fallback_length: how many characters follow each Unicode character, for readers without Unicode.
    """
    pieces = []
    to_skip = 0
    for character in _CHARACTER.finditer(text):
        if character["unicode"]:
            code = int(character["unicode"]) % 0x10000
            to_skip = fallback_length
        elif to_skip > 0:
            to_skip -= 1
            continue
        elif character["hex"]:
            code = int(character["hex"], 16)
        elif character["byte"]:
            code = ord(character["byte"])
        else:
            pieces.append(character[0])
            continue
        if code in _NOT_IN_SYMBOL and font.lower() == "symbol":
            pieces.append(escaped(bytes([code]).decode("cp1252", errors="ignore")))
        else:
            pieces.append(escaped(decode_symbols(font, chr(code))))
    return b"".join(pieces)


def escaped(characters: str) -> bytes:
    """Write characters as RTF, whatever the font's encoding."""
    units = memoryview(characters.encode("utf-16", errors="surrogatepass")).cast("h")[1:]  # after the byte order mark
    return b"".join(rb"{\uc0\u%d }" % unit for unit in units)
