"""Finds where the groups of an RTF document end."""

import re
from collections.abc import Iterator
from typing import Final

_BRACE: Final = re.compile(rb"\{|\}|\\(?:[\\{}]|bin(?P<length>[0-9]{1,10}) ?)")
"""Or what may hide one: an escaped sign, or the word that binary data follows."""


def outside_groups(data: bytes, opening: re.Pattern[bytes]) -> Iterator[bytes]:
    """Yield the parts of a document between the groups that begin with `opening`."""
    position = 0
    while group := opening.search(data, position):
        yield data[position : group.start()]
        position = group_end(data, group.end())
    yield data[position:]


def group_end(data: bytes, position: int) -> int:
    """Return the end of the group that a position is in, or that of the data if the group is not closed."""
    return find_group_end(data, position) or len(data)


def find_group_end(data: bytes, position: int) -> int | None:
    """Return the end of the group that a position is in, or None if the data ends before its closing brace."""
    depth = 1
    while found := _BRACE.search(data, position):
        position = found.end() + int(found["length"] or 0)
        if found[0] == b"{":
            depth += 1
        elif found[0] == b"}":
            depth -= 1
        if depth == 0:
            return position
    return None
