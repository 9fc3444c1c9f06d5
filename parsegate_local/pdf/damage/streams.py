"""Find the broken compressed streams of a PDF. The file is searched, because its index may be wrong."""

import base64
import re
import zlib
from collections.abc import Iterator
from typing import BinaryIO, Final, NamedTuple

from parsegate_local.file_types.file_kind import file_size
from parsegate_local.pdf.damage.lengths import ReferencedLengths
from parsegate_local.pdf.damage.search import blocks, find, read

MAX_INFLATED_BYTES: Final = 256 * 1024 * 1024
"""For one file. That takes about a second, and covers 20,000 pages of text."""
MAX_STREAM_BYTES: Final = 16 * 1024 * 1024
"""A longer stream is skipped, and no stream is inflated further."""
_MIN_STREAM_BYTES: Final = 16
"""A shorter stream has no text. Some programs declare an empty glyph as compressed, although it is not."""
_MIN_STREAM_COST: Final = 2048
"""Finding a stream takes about as long as inflating this many bytes."""
MAX_STREAMS: Final = MAX_INFLATED_BYTES // _MIN_STREAM_COST
"""No search for damage looks at more streams of one file."""
_ASCII85_COST: Final = 40
"""Decoding a byte of ASCII85 takes about as long as inflating this many."""
_BLOCK_BYTES: Final = 8192
_MAX_DICTIONARY_BYTES: Final = 16 * 1024
_KEYWORD_BYTES: Final = 16
"""Enough for a keyword with the white space around it."""
_ZLIB_HEADER_BYTES: Final = 2
_CHECKSUM_BYTES: Final = 4
_MAX_END_BYTES: Final = 32
"""A stream that is this much shorter than it states may lack only its end, its checksum and line ends."""
_PADDING: Final = b"\r\n \0"
"""What stands in place of a missing end or checksum. Some programs write a checksum of zero."""
_FLUSH_MARK: Final = b"\0\0\xff\xff"
"""The last bytes of a stream that was written completely, but never closed."""
_HOLE: Final = bytes(32)
"""A failed disk or download leaves zeros. They inflate without an error, but the stream then misses its end."""

_START: Final = re.compile(rb"stream(?<=[>\s]stream)[ \t]{0,4}(?:\r?\n|\r(?=[^\n]))")
_END: Final = b"endstream"
_LENGTH: Final = re.compile(rb"/Length\s+(\d{1,10})\s*[/>]")
_FLATE: Final = re.compile(rb"/Filter[\s\[]*(?P<ascii85>/A(?:SCII85Decode|85)\s*)?/Fl(?:ateDecode)?\b")
_WITHOUT_TEXT: Final = re.compile(
    rb"""
      /Subtype\s*/(?:Image|XML)\b
    | /Type\s*/(?:EmbeddedFile|Metadata)\b
    | /Type\s*/XRef\b           # PDFium rebuilds the index
    | /Alternate\s*/Device      # a colour profile
    | /Width\s+\d               # a thumbnail has no type
    """,
    re.VERBOSE,
)


class Stream(NamedTuple):
    """A stream's dictionary, and where its data is in the file."""

    dictionary: bytes
    start: int
    end: int
    has_wrong_length: bool
    is_cut: bool = False
    """It is much shorter than its dictionary states."""

    @property
    def may_lose_objects(self) -> bool:
        """Whether PDFium may drop whole objects if this stream is broken: the stream itself, or those in it."""
        return self.has_wrong_length or b"/ObjStm" in self.dictionary


def broken_streams(content: BinaryIO) -> Iterator[Stream]:
    """Yield the broken streams that text may depend on, until the budget is used. Encrypted ones look broken too."""
    budget_bytes = MAX_INFLATED_BYTES
    for stream in find_streams(content):
        budget_bytes -= _MIN_STREAM_COST
        if budget_bytes <= 0:
            return
        filters = _FLATE.search(stream.dictionary)
        if filters is None or _WITHOUT_TEXT.search(stream.dictionary):
            continue
        limit_bytes = min(budget_bytes, MAX_STREAM_BYTES)
        length = stream.end - stream.start
        reading_cost = length * _ASCII85_COST if filters["ascii85"] else length
        if length < _MIN_STREAM_BYTES or reading_cost > limit_bytes:
            continue
        budget_bytes -= reading_cost
        data = read(content, stream.start, length)
        try:
            if filters["ascii85"]:
                data = base64.a85decode(data.partition(b"~")[0])
            for size in _inflate(data, limit_bytes, is_cut=stream.is_cut):
                budget_bytes -= size
        except zlib.error, ValueError:
            yield stream


def _inflate(data: bytes, limit_bytes: int, *, is_cut: bool) -> Iterator[int]:
    """Inflate data up to a limit, and yield the size of each part. A missing end or checksum is no error.

    Raises:
        zlib.error: the data is damaged, or it `is_cut` before its end.
    """
    unpadded_length = len(data.rstrip(_PADDING))
    if unpadded_length >= _ZLIB_HEADER_BYTES:
        zlib.decompressobj().decompress(data[:_ZLIB_HEADER_BYTES])  # This checks the header.
    # Without the header, zlib leaves the checksum to its caller.
    inflater = zlib.decompressobj(-zlib.MAX_WBITS)
    checksum = zlib.adler32(b"")
    for start in range(_ZLIB_HEADER_BYTES, unpadded_length, _BLOCK_BYTES):
        stop = min(start + _BLOCK_BYTES, unpadded_length)
        part = inflater.decompress(data[start:stop], limit_bytes)
        yield len(part)
        checksum = zlib.adler32(part, checksum)
        if inflater.eof:
            _verify_checksum(data, stop - len(inflater.unused_data), checksum)
            return
        limit_bytes -= len(part)
        if limit_bytes <= 0:
            return
    is_flushed = data.endswith(_FLUSH_MARK, 0, unpadded_length)
    may_lack_data = is_cut or _HOLE in data
    if is_flushed or not may_lack_data:
        return
    # Without a checksum after it, the last two bytes of the end may look like padding.
    inflater.decompress(data[unpadded_length : unpadded_length + 2])
    if not inflater.eof:
        raise zlib.error("cut, or overwritten with zeros")


def _verify_checksum(data: bytes, position: int, checksum: int) -> None:
    """Raise `zlib.error` unless the checksum at `position` is right, as far as it is there."""
    stated = data[position:].rstrip(_PADDING)[:_CHECKSUM_BYTES]
    if checksum.to_bytes(_CHECKSUM_BYTES).startswith(stated):
        return
    # Some programs sum up the compressed bytes instead, which proves as much.
    of_compressed = zlib.adler32(data[_ZLIB_HEADER_BYTES:position])
    if not of_compressed.to_bytes(_CHECKSUM_BYTES).startswith(stated):
        raise zlib.error("wrong checksum")


def find_streams(content: BinaryIO) -> Iterator[Stream]:
    """Yield the streams in the order of the file. Those of an attached PDF are only the data of its stream."""
    lengths = ReferencedLengths(content)
    position = 0
    while keyword := _find_start(content, position):
        dictionary_start = max(position, keyword.start - _MAX_DICTIONARY_BYTES)
        before = read(content, dictionary_start, keyword.start - dictionary_start)
        _, _, dictionary = before.rpartition(b"endobj")
        stream = _delimit(content, dictionary, keyword.stop, lengths)
        yield stream
        position = stream.end


def _delimit(content: BinaryIO, dictionary: bytes, start: int, lengths: ReferencedLengths) -> Stream:
    """Return the stream whose data begins at `start`. Like PDFium, trust its length only if the keyword follows."""
    if b">>" not in dictionary:  # The keyword was only a word in a title or comment.
        return Stream(dictionary, start, start, has_wrong_length=False)
    length = _LENGTH.search(dictionary)
    if length is None:
        end = _find_referenced_end(content, dictionary, start, lengths)
        return Stream(dictionary, start, end, has_wrong_length=False)
    stated_end = start + int(length[1])
    if _is_end(content, stated_end):
        return Stream(dictionary, start, stated_end, has_wrong_length=False)
    end = _find_end(content, start)
    return Stream(dictionary, start, end, has_wrong_length=True, is_cut=stated_end - end > _MAX_END_BYTES)


def _find_referenced_end(content: BinaryIO, dictionary: bytes, start: int, lengths: ReferencedLengths) -> int:
    """Return the end of a stream whose length is in another object.

    Looking that up is slow. Only an attachment needs it, because its data may have the keyword that ends a stream.
    """
    is_attachment = b"/EmbeddedFile" in dictionary or b"%PDF-" in read(content, start, _KEYWORD_BYTES)
    first_end = _find_end(content, start)
    if not is_attachment:
        return first_end
    for length in lengths.candidates(dictionary):
        if _is_end(content, start + length):
            return start + length
    # The length may be in an object stream. If the data has streams of its own, the attached PDF ends after them.
    next_stream = _find_start(content, start)
    if next_stream is None or next_stream.start > first_end:
        return first_end
    return _find_end(content, find(content, b"%%EOF", first_end) or first_end)


def _is_end(content: BinaryIO, position: int) -> bool:
    return read(content, position, _KEYWORD_BYTES).lstrip().startswith(_END)


def _find_start(content: BinaryIO, position: int) -> range | None:
    """Return the place of the keyword that starts the next stream."""
    for offset, block in blocks(content, position, overlap_bytes=_KEYWORD_BYTES):
        if found := _START.search(block):
            return range(offset + found.start(), offset + found.end())
    return None


def _find_end(content: BinaryIO, position: int) -> int:
    """Return the position of the keyword that ends a stream, or else the end of the file."""
    end = find(content, _END, position)
    return file_size(content) if end is None else end
