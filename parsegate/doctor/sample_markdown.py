"""A Markdown file with an inline picture, for the live check."""

import base64
import hashlib
import struct
import zlib
from typing import Final

PICTURE_SIDE_PX: Final = 32
"""The picture has about 1,500 characters of Base64, so the file is short even if they are read as text."""
LAST_SENTENCE: Final = "This sentence follows the picture."
_SIGNATURE: Final = b"\x89PNG\r\n\x1a\n"
_EIGHT_BIT_GREY: Final = bytes([8, 0, 0, 0, 0])
_NO_FILTER: Final = b"\0"


def picture_base64() -> str:
    """A PNG of grey noise, which does not compress."""
    pixels = hashlib.shake_128(b"live check").digest(PICTURE_SIDE_PX * PICTURE_SIDE_PX)
    starts = range(0, len(pixels), PICTURE_SIDE_PX)
    rows = b"".join(_NO_FILTER + pixels[start : start + PICTURE_SIDE_PX] for start in starts)
    header = struct.pack(">II", PICTURE_SIDE_PX, PICTURE_SIDE_PX) + _EIGHT_BIT_GREY
    png = _SIGNATURE + _chunk(b"IHDR", header) + _chunk(b"IDAT", zlib.compress(rows)) + _chunk(b"IEND", b"")
    return base64.b64encode(png).decode()


def _chunk(kind: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


def build_markdown(first_sentence: str, picture: str) -> bytes:
    """Build a file with a PNG, given in Base64, between two sentences."""
    return f"{first_sentence}\n\n![Noise](data:image/png;base64,{picture})\n\n{LAST_SENTENCE}\n".encode()
