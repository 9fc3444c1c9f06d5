"""Reads a mail file block by block, and undoes what editors and old systems did to its source."""

import codecs
from collections.abc import Iterable, Iterator
from functools import partial
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import HEAD_BYTES, detect_bomless_utf16, marked_encoding
from parsegate_local.text.mail_blank_lines import clear_blank_lines

BLOCK_BYTES: Final = 1024 * 1024
"""Far more than a message's headers, so they never span more than two blocks."""


def read_blocks(content: BinaryIO) -> Iterator[bytes]:
    """Yield the source in blocks of whole lines. Only a line that is longer than a block is divided."""
    has_line_feeds = any(b"\n" in chunk for chunk in _chunks(content))
    chunks = _chunks(content)
    if not has_line_feeds:  # the line ends of the classic Mac OS
        chunks = (chunk.replace(b"\r", b"\n") for chunk in chunks)
    blocks = _whole_lines(chunks)
    first_block = next(blocks).removeprefix(codecs.BOM_UTF8).lstrip()
    yield from clear_blank_lines(first_block, blocks)


def _chunks(content: BinaryIO) -> Iterator[bytes]:
    content.seek(0)
    encoding = _wide_encoding(content.read(HEAD_BYTES))
    content.seek(0)
    chunks = iter(partial(content.read, BLOCK_BYTES), b"")
    if encoding is None:
        return chunks
    return (text.encode() for text in codecs.iterdecode(chunks, encoding, errors="replace"))


def _wide_encoding(head: bytes) -> str | None:
    """Return the encoding of a file that an editor saved as UTF-16."""
    if b"\0" not in head[:4]:
        return None
    return marked_encoding(head) or detect_bomless_utf16(head)


def _whole_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    rest = b""
    for chunk in chunks:
        block = rest + chunk
        end = block.rfind(b"\n") + 1 or len(block)
        yield block[:end]
        rest = block[end:]
    yield rest
