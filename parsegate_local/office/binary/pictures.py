"""Finds the large pictures of DOC and PPT files. The layouts follow Microsoft's [MS-DOC], [MS-PPT] and [MS-ODRAW]."""

import io
import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

import olefile

from parsegate_local.office.binary.slide_records import DOCUMENT, SLIDE, current_records
from parsegate_local.office.binary.slide_visibility import is_hidden_slide
from parsegate_local.office.binary.word_properties import format_pages, formatted_runs
from parsegate_local.office.binary.word_text import story_pieces, table_name
from parsegate_local.office.pictures import TWIPS_PER_POINT, is_large_in_text, is_large_on_slide

_PICTURE_SHAPE: Final = re.compile(rb"\xb2\x04\x0a\xf0\x08\0\0\0(.{4})", re.S)
"""``OfficeArtFSP`` of a picture frame, with its id."""
_PICTURE_LOCATION: Final = re.compile(rb"\x03\x6a(.{4})", re.S)
"""``sprmCPicLocation``"""
_FLOATING_SHAPE: Final = struct.Struct("<4s4i6x")
"""``Spa``: its id and its edges."""
_ANCHOR: Final = re.compile(rb"\x10\xf0\x08\0\0\0(.{8})|\x0f\xf0\x10\0\0\0", re.S)
"""A shape's edges on its slide, or the start of those within its group."""


def has_large_picture(data: bytes, format_name: str) -> bool:
    """Whether the body of a DOC file or a slide of a PPT file has one. False if the file is too damaged to tell."""
    with suppress(Exception), olefile.OleFileIO(io.BytesIO(data)) as ole:
        if format_name == "ppt":
            current_user = ole.openstream("Current User").read() if ole.exists("Current User") else b""
            return _has_picture_slide(ole.openstream("PowerPoint Document").read(), current_user)
        if format_name == "doc":
            stream = ole.openstream("WordDocument").read()
            table = ole.openstream(table_name(stream)).read()
            if is_large_in_text(_floating_areas(stream, table)):
                return True
            return is_large_in_text(_inline_areas(stream, table, ole.openstream("Data").read()))
    return False


def _floating_areas(stream: bytes, table: bytes) -> Iterator[float]:
    offset, size = struct.unpack_from("<II", stream, 0x1DA)  # ``PlcfSpa`` of the body
    count = max(0, size - 4) // (4 + _FLOATING_SHAPE.size)
    pictures = set(_PICTURE_SHAPE.findall(table))
    for index in range(count):
        position = offset + 4 * (count + 1) + index * _FLOATING_SHAPE.size
        shape, left, top, right, bottom = _FLOATING_SHAPE.unpack_from(table, position)
        if shape in pictures:
            yield (right - left) * (bottom - top) / TWIPS_PER_POINT**2


def _inline_areas(stream: bytes, table: bytes, pictures: bytes) -> Iterator[float]:
    body = story_pieces(stream, table)["body"]
    for page in filter(_PICTURE_LOCATION.search, format_pages(stream, table)):
        for start, _, properties in formatted_runs(page):
            location = _PICTURE_LOCATION.search(properties)
            is_picture = stream[start : start + 1] == b"\1"  # the separator of an object's field has a location too
            if location and is_picture and any(piece.start <= start < piece.end for piece in body):
                offset = int.from_bytes(location[1], "little")
                width, height, scale_x, scale_y = struct.unpack_from("<28x4H", pictures, offset)  # ``PICF``
                yield (width * scale_x / 1000) * (height * scale_y / 1000) / TWIPS_PER_POINT**2


def _has_picture_slide(stream: bytes, current_user: bytes) -> bool:
    records = current_records(stream, current_user, {DOCUMENT, SLIDE}).values()
    document = next(body for kind, body in records if kind == DOCUMENT)
    width, height = struct.unpack_from("<8x2i", document)  # ``DocumentAtom``
    slides = (body for kind, body in records if kind == SLIDE and not is_hidden_slide(body))
    return any(is_large_on_slide(_areas_on_slide(slide), width * height) for slide in slides)


def _areas_on_slide(slide: bytes) -> Iterator[float]:
    for shape in _PICTURE_SHAPE.split(slide)[2::2]:
        anchor = _ANCHOR.search(shape)
        if anchor and anchor[1]:
            top, left, right, bottom = struct.unpack("<4h", anchor[1])
            yield (right - left) * (bottom - top)
