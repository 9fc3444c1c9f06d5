"""Decodes the characters that Office stores by their code, such as ``_x000d_`` for a carriage return."""

import re
from typing import Final

from parsegate_local.writing.clean_text import clean

_ESCAPES: Final = re.compile(r"(?:_x[0-9A-Fa-f]{4}_)+")
"""Each is a unit of UTF-16, so an emoji takes two."""


def unescape(text: str) -> str:
    """Return a text with its escapes decoded, and without control characters."""
    return clean(_ESCAPES.sub(_decode, text))


def _decode(escapes: re.Match[str]) -> str:
    digits = escapes[0].replace("_", "").replace("x", "")
    return bytes.fromhex(digits).decode("utf-16-be", errors="ignore")
