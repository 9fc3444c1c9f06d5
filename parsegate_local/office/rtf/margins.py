"""Turns the headers and footers of an RTF document, which anydoc leaves out, into documents of their own."""

import re
from collections.abc import Iterator
from typing import Final

from parsegate_local.office.rtf.groups import group_end, outside_groups

_GROUP: Final = rb"\{(?<!\\\{)\s*+(?:\\\*\s*+)?\\%b(?![a-z]) ?"
_TABLES: Final = re.compile(_GROUP % rb"(?:fonttbl|stylesheet)")
_DEFAULTS: Final = re.compile(rb"\\(?:ansi|mac|pca?|ansicpg[0-9]++|deff[0-9]++|uc[0-9]++)(?![a-z])")
"""The encoding and the font, which are stated before the first group."""
_SWITCHES: Final = {b"f": rb"\titlepg", b"l": rb"\facingp"}
"""Word also keeps the headers of first and left pages that are switched off."""


def margin_documents(data: bytes, kind: bytes) -> Iterator[bytes]:
    """Yield each distinct margin that is switched on. `kind` is ``b"header"`` or ``b"footer"``."""
    switched_off = {pages for pages, switch in _SWITCHES.items() if switch not in data}
    margins = _groups(data, re.compile(_GROUP % (kind + rb"(?P<pages>[lrf]?)")))
    contents = dict.fromkeys(content for start, content in margins if start["pages"] not in switched_off)
    if not contents:
        return
    defaults = b"".join(_DEFAULTS.findall(data, 0, data.find(b"{", 1)))
    tables = b"".join(start[0] + content for start, content in _groups(data, _TABLES))
    for content in contents:
        yield rb"{\rtf1%b%b{%b}" % (defaults, tables, content)


def without_margins(data: bytes) -> Iterator[bytes]:
    """Yield the parts of a document between its headers and footers."""
    return outside_groups(data, re.compile(_GROUP % rb"(?:header|footer)[lrf]?"))


def _groups(data: bytes, pattern: re.Pattern[bytes]) -> Iterator[tuple[re.Match[bytes], bytes]]:
    """Yield the start of each group that matches, and the rest of it with its closing brace."""
    position = 0
    while start := pattern.search(data, position):
        position = group_end(data, start.end())
        yield start, data[start.end() : position]
