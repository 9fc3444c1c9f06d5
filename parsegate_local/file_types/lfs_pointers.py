"""Recognizes a pointer of Git LFS: the few lines that a checkout has in place of a file that was not downloaded.

It reads a bounded amount and opens no archive, so it is safe outside the sandbox.
"""

import re
from typing import BinaryIO, Final

from domain.errors import RequestRejected
from parsegate_local.file_types.file_kind import file_size, marked_encoding

MAX_POINTER_BYTES: Final = 4096
"""Git LFS allows 1,024 bytes. A pointer that a Windows tool has saved as UTF-16 is longer."""

_VERSIONS: Final = (
    r"https://git-lfs\.github\.com/spec/v\d+",
    # The names that Git LFS had before its release. It still reads them.
    r"https://hawser\.github\.com/spec/v1",
    r"http://git-media\.io/v/2",
)
_EXTENSIONS: Final = r"(?:\next-\d+-\S+ \w+:[0-9a-f]+)*"
_POINTER: Final = re.compile(
    rf"version (?:{'|'.join(_VERSIONS)}){_EXTENSIONS}\noid \w+:[0-9a-f]+{_EXTENSIONS}\nsize \d+{_EXTENSIONS}",
    re.IGNORECASE,
)


def detect_lfs_pointer(content: BinaryIO) -> bool:
    """Whether a file is a pointer and nothing else. A text that quotes one has other lines too."""
    if file_size(content) > MAX_POINTER_BYTES:
        return False
    content.seek(0)
    raw = content.read(MAX_POINTER_BYTES)
    text = raw.decode(marked_encoding(raw) or "ascii", errors="replace")
    lines = [line.rstrip() for line in text.splitlines() if line.strip()]
    return _POINTER.fullmatch("\n".join(lines)) is not None


def reject_lfs_pointer(content: BinaryIO) -> None:
    """Reject a pointer, whose lines either parser would return as the document's text.

    Raises:
        RequestRejected: with the reason ``lfs_pointer``.
    """
    if detect_lfs_pointer(content):
        raise RequestRejected(
            "The file is a Git LFS pointer, not the document. Run `git lfs pull` in its repository, and send it again.",
            reason="lfs_pointer",
        )
