"""Recognizes a picture within another file, where it may be in more formats than the parser reads."""

import codecs
import io
import re
import zlib
from typing import Final

from parsegate_local.file_types.file_kind import HEAD_BYTES, file_kind

_GZIP_MAGIC: Final = b"\x1f\x8b"
_METAFILE: Final = re.compile(
    rb"\x01\0\0\0.{36} EMF"
    rb"|\xd7\xcd\xc6\x9a"  # WMF with a header that gives its size
    rb"|[\x01\x02]\0\x09\0\0[\x01\x03]",  # WMF without one
    re.S,
)
_SVG_DOCTYPE: Final = re.compile(rb"\s*+<\?xml.*?<!DOCTYPE svg\b", re.S)
"""Illustrator declares entities in the document type, so `file_kind` does not find the first tag."""


def is_picture(content: bytes) -> bool:
    """Whether the first bytes are those of a raster image, an SVG drawing or a Windows metafile."""
    head = content[:HEAD_BYTES]
    if head.startswith(_GZIP_MAGIC):  # Office compresses its drawings, as EMZ and WMZ.
        try:
            head = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(head, HEAD_BYTES)
        except zlib.error:
            return False
    if _METAFILE.match(head):
        return True
    head = head.removeprefix(codecs.BOM_UTF8)
    return _SVG_DOCTYPE.match(head) is not None or file_kind(io.BytesIO(head), "") in {"image", "tiff"}
