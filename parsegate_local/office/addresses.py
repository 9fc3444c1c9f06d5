"""Tells whether a result has the addresses of a file's links."""

import re
from collections.abc import Iterable, Iterator
from typing import Final
from urllib.parse import unquote

from domain.job.documents import ParsedPage

_POSSIBLE_ADDRESS: Final = re.compile(r"[^\s()<>]+")
_CELL_OR_LINE: Final = re.compile(r"[^\t\n]+")
_NOT_IN_ADDRESS: Final = re.compile(r"^(?:https?://|mailto:|tel:|file:///)?(?:www\.)?|/?(?:#.*)?$")
"""What people leave out when they write an address."""


def lacks_address(addresses: Iterable[str], pages: Iterable[ParsedPage]) -> bool:
    """Whether any of the addresses is on none of the pages, either linked or as text."""
    missing = set(map(_comparable, addresses))
    for page in pages:
        if missing:
            missing.difference_update(map(_comparable, _possible_addresses(page)))
    return bool(missing)


def _possible_addresses(page: ParsedPage) -> Iterator[str]:
    for word in _POSSIBLE_ADDRESS.finditer(page.markdown):
        yield word[0]
    for cell in _CELL_OR_LINE.finditer(page.text):  # an address may contain spaces and brackets
        yield cell[0]


def _comparable(address: str) -> str:
    bare = _NOT_IN_ADDRESS.sub("", address.lower().rstrip(".,;"))
    return unquote(bare).replace("\\", "").strip().rstrip(".,;")
