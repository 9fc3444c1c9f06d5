"""The content of a download link."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

CHUNK_BYTES: Final = 64 * 1024


@dataclass(frozen=True)
class Blob:
    """A file of `size` bytes. `chunks` produces them on demand, so a large file is never in memory."""

    content_type: str
    size: int
    chunks: Callable[[], Iterable[bytes]]

    @classmethod
    def from_bytes(cls, content_type: str, content: bytes) -> Blob:
        return cls(content_type, len(content), lambda: (content,))
