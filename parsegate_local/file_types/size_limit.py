"""Tells in advance whether the local parser refuses a text file for its size alone.

It opens no archive, so it is safe outside the sandbox.
"""

from typing import BinaryIO, Final

from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_kind import HEAD_BYTES, MAX_TEXT_BYTES, file_kind, file_size, may_be_text
from parsegate_local.file_types.text_kind import is_mailbox

LARGE_MAILBOX_ADVICE: Final = "Export the mail by folder or by year."
"""Splitting the file can leave pieces that are not recognized as mail, and are uploaded."""


def size_refusal(content: BinaryIO, filename: str) -> str | None:
    """Return a sentence for a quote if the file is too large. A mailbox never is: its limit is for each message."""
    if file_size(content) <= MAX_TEXT_BYTES:
        return None
    if not _is_text(content, filename) or is_mailbox(content, filename):
        return None
    return (
        "The file will be refused, because it is too large: "
        f"the local parser's limit for its type is {MAX_TEXT_BYTES // 2**20} MiB."
    )


def _is_text(content: BinaryIO, filename: str) -> bool:
    content.seek(0)
    if not may_be_text(content.read(HEAD_BYTES)):
        return False
    return file_kind(content, filename) in {"text", "markdown", "csv", "html"} or detect_encoded_text(content, filename)
