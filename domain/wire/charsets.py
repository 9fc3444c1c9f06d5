"""Reads the charset that a `Content-Type` header states."""

from __future__ import annotations

import re
from typing import Final

_CHARSET: Final = re.compile(r';\s*charset\s*=\s*("?)([a-z0-9_.:-]{1,40})\1\s*(?:;|$)')


def stated_charset(content_type: str | None) -> str | None:
    """Return the `charset` parameter of a media type in lower case, or None if it has no well-formed one."""
    found = _CHARSET.search((content_type or "").lower())
    return found[2] if found else None
