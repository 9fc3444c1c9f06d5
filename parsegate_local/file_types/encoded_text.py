"""Detects the files to which the rule in `domain.job.encoded_text` applies.

It reads a bounded sample and opens no archive, so it is safe outside the sandbox.
"""

import re
import string
from collections.abc import Iterator
from typing import BinaryIO, Final

from domain.job.document_extensions import has_document_extension
from parsegate_local.file_types.file_kind import HEAD_BYTES, file_kind, file_size, file_suffix, may_be_text
from parsegate_local.file_types.outlook_items import is_outlook_item
from parsegate_local.file_types.text_kind import WORD_AND_EXCEL_SUFFIXES, is_mail_source, is_postscript

SAMPLE_BLOCKS: Final = 128
BLOCK_BYTES: Final = 16 * 1024
"""A file that is longer than all blocks together is judged by blocks from all over it."""
MIN_BASE64_BYTES: Final = 100
"""A shorter stretch may be a checksum. That of SHA-512 has 88 characters."""
MAX_SMALL_LETTERS_PER_CAPITAL: Final = 3
"""Base64 has about as many capitals as small letters. A list of long paths or identifiers has far fewer."""

_MAIL_DOCUMENT_SUFFIXES: Final = frozenset({".eml", ".msg"})
"""With the mode real, files are uploaded under these names, although the provider lists neither."""
_OFFICE_XML: Final = re.compile(rb"<office:document\s|<\?mso-application\s")
"""A document that is one XML file. Its pictures are in Base64."""
_LINE: Final = rb"[A-Za-z0-9+/]{40,}+"
_LINE_BREAK: Final = rb'(?:[\s",]|\\[rn])++'
"""Also as JSON writes one: escaped, or between the strings of a list."""
_STRETCH: Final = re.compile(rb"(?<![A-Za-z0-9+/])%s(?:%s%s)*+" % (_LINE, _LINE_BREAK, _LINE))
_SIGNS_OF_BASE64: Final = (re.compile(rb"[G-Z]"), re.compile(rb"[g-z]"), re.compile(rb"[0-9]"))
"""Hexadecimal numbers have no such letters, and gene sequences have no digits."""


def detect_encoded_text(content: BinaryIO, filename: str) -> bool:
    """Whether a file is mail, MHTML, PostScript or over half Base64, under a name that the provider does not read.

    Outlook's files count as mail. Mail and MHTML also count under the name of a Word or Excel file. Of a real one,
    only a few bytes are read.
    """
    if not _may_name_encoded_text(filename):
        return False
    if is_outlook_item(content, filename):
        return True
    content.seek(0)
    head = content.read(HEAD_BYTES)
    if not may_be_text(head):
        return False
    # Mail and PostScript may have binary parts, with which their kind is unknown.
    kind = file_kind(content, filename)
    if kind not in {"text", "unknown"}:
        return False
    if is_mail_source(content, filename):
        return True
    if has_document_extension(filename):
        return False
    if is_postscript(content, filename):
        return True
    return kind == "text" and not _OFFICE_XML.search(head) and _is_mostly_base64(content)


def _may_name_encoded_text(filename: str) -> bool:
    """False if a file with this name is uploaded whatever its content is."""
    may_name_mail = file_suffix(filename) in _MAIL_DOCUMENT_SUFFIXES | WORD_AND_EXCEL_SUFFIXES
    return may_name_mail or not has_document_extension(filename)


def _is_mostly_base64(content: BinaryIO) -> bool:
    total_bytes = 0
    base64_bytes = 0
    for block in _sample(content):
        text = block.replace(b"\0", b"")  # UTF-16 has one beside each ASCII character.
        text = text.replace(b"\\/", b"/")  # JSON may escape a slash.
        total_bytes += len(text)
        base64_bytes += sum(len(stretch) for stretch in _STRETCH.findall(text) if _is_base64(stretch))
    return base64_bytes > total_bytes / 2


def _sample(content: BinaryIO) -> Iterator[bytes]:
    size = file_size(content)
    if size <= SAMPLE_BLOCKS * BLOCK_BYTES:
        content.seek(0)
        yield content.read()
        return
    for index in range(SAMPLE_BLOCKS):
        content.seek(size * index // SAMPLE_BLOCKS)
        yield content.read(BLOCK_BYTES)


def _is_base64(stretch: bytes) -> bool:
    if len(stretch) < MIN_BASE64_BYTES or not all(sign.search(stretch) for sign in _SIGNS_OF_BASE64):
        return False
    capitals = _count_of(string.ascii_uppercase, stretch)
    return _count_of(string.ascii_lowercase, stretch) <= capitals * MAX_SMALL_LETTERS_PER_CAPITAL


def _count_of(letters: str, text: bytes) -> int:
    return len(text) - len(text.translate(None, letters.encode()))
