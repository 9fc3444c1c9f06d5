"""Recognizes what clients send by mistake in a form's unnamed file part: the file's name, or the file encoded as text.

Some clients send real files without a name too, so only the content tells.
"""

import base64
import re
from pathlib import PureWindowsPath
from typing import Final

from domain.errors import RequestRejected
from domain.job.document_extensions import has_document_extension
from domain.job.submission import extension

MAX_SLIP_BYTES: Final = 2048
"""Room for a path or a signed URL that was sent in place of a file."""
_REFERENCE: Final = re.compile(
    r"""(?ax)
    [\w-]+\.[a-z]\w{1,4}                                    # a file name
    | [\w.~@:-]* ([/\\][\w.-]*)+ | \w+://\S+                # a path or a URL
    | \[object\ \w+\] | undefined | null                    # JavaScript's text for a value that is no Blob
    | [\w.$\[]+@[0-9a-f]{1,8} | \#<\w+:0x\w+> | <_io\..+>   # Java's, Ruby's and Python's text for a stream
    | Resource\ id\ \#\d+ | System\.IO\.\w+                 # PHP's and .NET's
    """
)
_TEXT_TYPES: Final = frozenset({"txt", "md", "markdown", "csv", "tsv", "htm", "html", "xml", "json"})
_SIGNATURES: Final = (b"%PDF-", b"PK\x03\x04", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", b"{\\rtf")
"""PDF, the containers of newer and of older Office files, and RTF."""
_BASE64: Final = re.compile(r'(?a)"?(?:data:[^,]*;base64,)?(?P<start>[\w+/-]{12})[\w+/=\\-]+"?')
"""Bare, as a data URL or as a JSON string. Twelve characters hold the longest signature."""
_BYTE_LIST: Final = re.compile(r'(?a)(?:\{"type":"Buffer","data":)?\[?(?P<numbers>[\d\s,-]+)\]?\}?')
"""As JavaScript, Java, Python and Go print an array of bytes."""


def refuse_slip(start: bytes, filename: str) -> None:
    """Raise `RequestRejected` if an unnamed part does not hold the file itself.

    Args:
        start: the part's first `MAX_SLIP_BYTES`.
        filename: the form's field of that name, or empty.
    """
    text = start.decode("utf-8-sig", errors="replace")
    is_encoded = _decode_start(text.strip()).startswith(_SIGNATURES)
    if is_encoded and extension(filename) not in _TEXT_TYPES:
        raise _rejection("a file in Base64 or as a list of numbers")
    is_one_short_line = len(start) < MAX_SLIP_BYTES and "\n" not in text
    if is_one_short_line and _only_names_a_file(text, filename):
        raise _rejection("a name, an address or an object's description instead of a file")


def _only_names_a_file(line: str, filename: str) -> bool:
    if _REFERENCE.fullmatch(line):
        return True
    if not has_document_extension(line):
        return False
    # It is a path with spaces, or a sentence that ends in a file's name. Only `filename` can tell which.
    if filename in {"", PureWindowsPath(line.removeprefix("@")).name}:
        return True
    return has_document_extension(filename) and extension(filename) not in _TEXT_TYPES


def _decode_start(text: str) -> bytes:
    """The first bytes that a text encodes, or none unless all of it is Base64 or a list of bytes."""
    if match := _BYTE_LIST.fullmatch(text):
        numbers = [int(number) for number in re.findall(r"-?\d+", match["numbers"])]
        if all(-128 <= number <= 255 for number in numbers):  # Java's bytes are signed.
            return bytes(number % 256 for number in numbers)
    elif match := _BASE64.fullmatch("".join(line.strip() for line in text.splitlines())):
        return base64.urlsafe_b64decode(match["start"].replace("+", "-").replace("/", "_"))
    return b""


def _rejection(what: str) -> RequestRejected:
    return RequestRejected(
        f"The part named 'file' holds {what}. Send the file's own bytes: -F file=@letter.pdf in curl, or a Blob in "
        "JavaScript's FormData. If this text is the document, give the part a file name such as note.txt.",
        reason="file_missing",
    )
