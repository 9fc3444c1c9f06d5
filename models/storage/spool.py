"""Holds a download until it can be added to an archive."""

from collections.abc import Iterator
from contextlib import suppress
from typing import IO, Final

from models.storage.errors import store_errors
from models.storage.store import CHUNK_BYTES, Store

MAX_MEMORY_BYTES: Final = 128 * 1024


class Spool:
    """Bytes in memory, or in a temporary file once they are many. Call `clear` after use.

    Writing and reading raise `StoreUnavailable` if the disk is full or fails.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._buffer = bytearray()
        self._file: IO[bytes] | None = None

    def write(self, chunk: bytes) -> None:
        """Append bytes."""
        self._buffer += chunk
        if len(self._buffer) > MAX_MEMORY_BYTES:
            if self._file is None:
                self._file = self._store.temporary_file()
            with store_errors("written", is_local=True):
                self._file.write(self._buffer)
            self._buffer.clear()

    def chunks(self) -> Iterator[bytes]:
        """Everything that was written."""
        if self._file is not None:
            with store_errors("read", is_local=True):
                self._file.seek(0)
                while chunk := self._file.read(CHUNK_BYTES):
                    yield chunk
        yield bytes(self._buffer)

    def clear(self) -> None:
        """Delete the content."""
        self._buffer.clear()
        if self._file is not None:
            with suppress(OSError):  # Closing flushes, which fails on a full disk.
                self._file.close()
            self._file = None
