"""Look up a stream's length where its dictionary only refers to another object."""

import re
from collections import defaultdict
from functools import cached_property
from typing import BinaryIO, Final

from parsegate_local.pdf.damage.search import blocks

# For example "/Length 12 0 R".
_REFERENCE: Final = re.compile(rb"/Length\s+(\d{1,10})\s+\d{1,5}\s+R")
# For example "obj 4096 endobj". It begins with a keyword, which is much faster to search for than a digit.
_INTEGER_OBJECT: Final = re.compile(rb"obj\s{0,8}(\d{1,10})\s{0,8}endobj")
# For example "12 0 ", before the keyword "obj".
_OBJECT_NUMBER: Final = re.compile(rb"(\d{1,10})\s+\d{1,5}\s+\Z")
_MAX_NUMBER_BYTES: Final = 24
"""Enough for an object's number and generation, with their white space."""
_MAX_OBJECT_BYTES: Final = 64
"""Enough for an object that is only an integer."""
_MAX_OBJECTS: Final = 200_000
_MAX_VALUES: Final = 64
"""In the file, and for one object number. They bound the time and memory that a hostile file takes."""


class ReferencedLengths:
    """The lengths that are objects of their own. One that is inside a compressed object stream is not found."""

    def __init__(self, content: BinaryIO) -> None:
        self._content = content

    def candidates(self, dictionary: bytes) -> list[int]:
        """Return what the length may be. Revisions and attached PDFs can each have an object of the same number."""
        reference = _REFERENCE.search(dictionary)
        if reference is None:
            return []
        return sorted(self._integers.get(int(reference[1]), ()))

    @cached_property
    def _integers(self) -> dict[int, set[int]]:
        """The values of the integer objects, by object number. This reads the whole file."""
        integers: defaultdict[int, set[int]] = defaultdict(set)
        count = 0
        for _, block in blocks(self._content, 0, overlap_bytes=_MAX_OBJECT_BYTES):
            for number, value in _integer_objects(block):
                count += 1
                if len(integers[number]) < _MAX_VALUES:
                    integers[number].add(value)
            if count >= _MAX_OBJECTS:
                break
        return integers


def _integer_objects(block: bytes) -> list[tuple[int, int]]:
    """Return the number and the value of each."""
    objects = []
    for found in _INTEGER_OBJECT.finditer(block):
        number = _OBJECT_NUMBER.search(block, max(0, found.start() - _MAX_NUMBER_BYTES), found.start())
        if number is not None:
            objects.append((int(number[1]), int(found[1])))
    return objects
