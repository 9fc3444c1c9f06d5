"""Search a file in blocks, so that memory does not grow with its size."""

from collections.abc import Iterator
from typing import BinaryIO, Final

_FIRST_BLOCK_BYTES: Final = 1024
_MAX_BLOCK_BYTES: Final = 64 * 1024


def find(content: BinaryIO, wanted: bytes, start: int, stop: int | None = None) -> int | None:
    """Return the first position of `wanted` from `start` on, or None. It must end at `stop` or before."""
    for offset, block in blocks(content, start, overlap_bytes=len(wanted)):
        if stop is not None and offset >= stop:
            break
        index = block.find(wanted, 0, None if stop is None else stop - offset)
        if index >= 0:
            return offset + index
    return None


def blocks(content: BinaryIO, position: int, *, overlap_bytes: int) -> Iterator[tuple[int, bytes]]:
    """Yield growing blocks, each with its position. Whatever is no longer than the overlap is whole in one of them."""
    size = _FIRST_BLOCK_BYTES
    while block := read(content, position, size + overlap_bytes):
        yield position, block
        position += size
        size = min(2 * size, _MAX_BLOCK_BYTES)


def read(content: BinaryIO, start: int, length: int) -> bytes:
    """Return up to `length` bytes from `start` on."""
    content.seek(start)
    return content.read(length)
