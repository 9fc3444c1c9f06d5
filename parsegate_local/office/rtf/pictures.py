"""Finds the large pictures of an RTF document."""

import re
from typing import Final

from parsegate_local.office.pictures import TWIPS_PER_POINT, is_large_in_text
from parsegate_local.office.rtf.margins import without_margins

_PICTURE: Final = re.compile(rb"\\pict(?![a-z])")
_SIZE: Final = re.compile(rb"\\pic(wgoal|hgoal|scalex|scaley)([0-9]{1,9})")
_MAX_PROPERTY_BYTES: Final = 8192
"""Word lists a shape's properties before the size of its picture."""


def has_large_picture(data: bytes) -> bool:
    """Whether the body has a large picture."""
    pictures = ((part, start.end()) for part in without_margins(data) for start in _PICTURE.finditer(part))
    return is_large_in_text(_area(part[start : start + _MAX_PROPERTY_BYTES]) for part, start in pictures)


def _area(picture: bytes) -> float:
    properties = _PICTURE.split(picture, maxsplit=1)[0]
    size = {name: int(number) for name, number in _SIZE.findall(properties)}
    width = size.get(b"wgoal", 0) * size.get(b"scalex", 100) / 100
    height = size.get(b"hgoal", 0) * size.get(b"scaley", 100) / 100
    return width * height / TWIPS_PER_POINT**2
