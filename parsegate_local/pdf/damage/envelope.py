"""Recognize a PDF that a signature (``.p7m``, RFC 5652) stores in pieces.

PDFium skips the envelope's start, but takes the header of each further piece for a part of the PDF.
"""

import re
from collections.abc import Iterator
from itertools import islice
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import file_size

_HEAD_BYTES: Final = 1024
"""PDFium opens no file that has more before the PDF."""
_DATA_TYPE: Final = re.escape(bytes.fromhex("06092a864886f70d010701"))
_LENGTH: Final = rb"(?:[\x00-\x80]|\x81.|\x82..|\x83...|\x84....)"
_START_OF_PIECES: Final = re.compile(_DATA_TYPE + rb"\xa0" + _LENGTH + rb"\x24" + _LENGTH, re.DOTALL)
"""The content type "data", the tag of the content, and that of a constructed octet string."""
_PIECE_HEADER: Final = re.compile(rb"\x04(" + _LENGTH + rb")", re.DOTALL)
_MAX_HEADER_BYTES: Final = 6


def is_in_pieces(content: BinaryIO) -> bool:
    """Whether the file is an envelope with more than one piece."""
    first_two = list(islice(_pieces(content), 2))
    return len(first_two) > 1


def join_pieces(content: BinaryIO) -> bytes:
    """Return the PDF that was signed."""
    joined = bytearray()
    for start, length in _pieces(content):
        content.seek(start)
        joined += content.read(length)
    return bytes(joined)


def _pieces(content: BinaryIO) -> Iterator[tuple[int, int]]:
    """Yield the position and the length of each piece."""
    size = file_size(content)
    content.seek(0)
    before_pdf, _, _ = content.read(_HEAD_BYTES).partition(b"%PDF-")
    opening = _START_OF_PIECES.search(before_pdf)
    if opening is None:
        return
    position = content.seek(opening.end())
    while header := _PIECE_HEADER.match(content.read(_MAX_HEADER_BYTES)):
        start = position + header.end()
        length = min(_decode_length(header[1]), size - start)
        yield start, length
        position = content.seek(start + length)


def _decode_length(encoded: bytes) -> int:
    """Decode a length. The first of several bytes only counts the others."""
    if len(encoded) == 1:
        return encoded[0]
    return int.from_bytes(encoded[1:])
