"""Find zeros that a failed disk or download left in place of whole objects. PDFium shows their pages as blank."""

from collections.abc import Iterator
from itertools import islice
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import file_size
from parsegate_local.pdf.damage.search import blocks, find, read
from parsegate_local.pdf.damage.streams import MAX_STREAMS, find_streams

_RUN: Final = bytes(2048)
"""Half a block of a disk. Outside its streams, an intact file has only shorter runs, such as those in a palette."""
_END_OF_FILE: Final = b"%%EOF"
_LINE_END_BYTES: Final = 2


def has_wiped_objects(content: BinaryIO) -> bool:
    """Whether a run of zeros lies between the streams, and before the end of the last revision."""
    for run in _runs_between_streams(content):
        if not _is_padding(content, run):
            return find(content, _END_OF_FILE, run.stop) is not None
    return False


def _runs_between_streams(content: BinaryIO) -> Iterator[range]:
    for gap in _gaps(content):
        if len(gap) < len(_RUN):
            continue
        position = gap.start
        while (start := find(content, _RUN, position, gap.stop)) is not None:
            position = _end_of_zeros(content, start)
            yield range(start, position)


def _gaps(content: BinaryIO) -> Iterator[range]:
    """Yield the places before, between and after the streams, up to the limit on their number."""
    streams = find_streams(content)
    position = 0
    for stream in islice(streams, MAX_STREAMS):
        yield range(position, stream.start)
        position = stream.end
    if next(streams, None) is None:
        yield range(position, file_size(content))


def _end_of_zeros(content: BinaryIO, start: int) -> int:
    for offset, block in blocks(content, start, overlap_bytes=0):
        if rest := block.lstrip(b"\0"):
            return offset + len(block) - len(rest)
    return file_size(content)


def _is_padding(content: BinaryIO, run: range) -> bool:
    """Whether zeros only fill up a revision, or a string such as the room for a signature."""
    start = max(0, run.start - len(_END_OF_FILE) - _LINE_END_BYTES)
    follows_revision = _END_OF_FILE in read(content, start, run.start - start)
    ends_string = read(content, run.stop, 1) == b")"
    return follows_revision or ends_string
