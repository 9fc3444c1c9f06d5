"""Decodes the characters that Windows adds to ISO-2022-JP and EUC-JP, such as ①, ㈱ and 髙.

Mail programs and browsers show them, but Python knows them only in Windows's Shift JIS (cp932).
"""

import codecs
import re
from typing import Final

JAPANESE_ESCAPE: Final = re.compile(rb"\x1b\$[@B]")
"""Starts the two-byte characters of ISO-2022-JP."""
JIS_ENCODINGS: Final = ("iso2022_jp", "euc_jp")
"""How the names of their codecs begin."""

_ERROR_HANDLER: Final = "parsegate-windows-japanese"
_EUC_PAIR: Final = re.compile(rb"[\xa1-\xfe]{2}")
_JIS_PAIR: Final = re.compile(rb"[\x21-\x7e]{2}")
_CELLS_PER_ROW: Final = 94


def decode_jis(raw: bytes, encoding: str) -> str:
    """Decode text in one of `JIS_ENCODINGS`. An unknown character becomes U+FFFD."""
    return raw.decode(encoding, errors=_ERROR_HANDLER)


def _read_as_windows(error: UnicodeError) -> tuple[str, int]:
    """Return the character at which a codec failed, and the position after it."""
    if not isinstance(error, UnicodeDecodeError):
        raise error
    raw = error.object
    pair = None
    if error.encoding == "euc_jp":
        pair = _EUC_PAIR.match(raw, error.start)
    elif JAPANESE_ESCAPE.match(raw, raw.rfind(b"\x1b", 0, error.start)):
        pair = _JIS_PAIR.match(raw, error.start)
    if pair is None:
        return "\ufffd", error.end
    try:
        return _to_shift_jis(pair[0]).decode("cp932"), pair.end()
    except UnicodeDecodeError:
        return "\ufffd", pair.end()


def _to_shift_jis(pair: bytes) -> bytes:
    """Convert a two-byte character. Shift JIS has two rows for each lead byte, and a gap in the range of both bytes."""
    row, cell = ((byte & 0x7F) - 0x21 for byte in pair)
    lead, trail = divmod(row * _CELLS_PER_ROW + cell, 2 * _CELLS_PER_ROW)
    lead += 0x81 if lead < 0x1F else 0xC1
    trail += 0x40 if trail < 0x3F else 0x41
    return bytes([lead, trail])


codecs.register_error(_ERROR_HANDLER, _read_as_windows)
