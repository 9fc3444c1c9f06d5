"""Reads parts of an object without downloading all of it."""

import io
from collections.abc import Callable
from contextlib import closing
from typing import Any, Final

from models.storage.remote.backend import Backend, Download
from models.storage.remote.watchdog import in_thread

TAIL_BYTES: Final = 1024 * 1024
"""A ZIP file's directory is at its end, so one request for this much opens most archives and reads small ones."""

Request = Callable[[Callable[[], Any], int], Any]


class RangedFile(io.RawIOBase):
    """A seekable file. Opening takes one request, and so does each run of consecutive reads before the tail.

    Args:
        request: runs a function that reads up to so many bytes from `backend`, and translates its errors.
    """

    def __init__(self, backend: Backend, path: str, request: Request) -> None:
        self._backend, self._path, self._request = backend, path, request
        self._download: Download | None = None
        self._position = self._download_position = 0
        tail: Download = request(lambda: backend.get(path, -TAIL_BYTES), 0)
        self._size, self._version = tail.size, tail.version
        self._tail: bytes = request(lambda: _read_all(tail), min(tail.size, TAIL_BYTES))

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        position = offset + (0, self._position, self._size)[whence]
        if position < 0:
            raise OSError("Cannot seek before the start of the file.")
        self._position = position
        return position

    def readinto(self, buffer: Any) -> int:
        in_tail = self._position - (self._size - len(self._tail))
        if in_tail >= 0:
            chunk = self._tail[in_tail : in_tail + len(buffer)]
        else:
            chunk = self._request(lambda: self._read(len(buffer)), len(buffer))
        buffer[: len(chunk)] = chunk
        self._position += len(chunk)
        return len(chunk)

    def _read(self, size: int) -> bytes:
        if self._download is not None and self._download_position == self._position:
            try:
                return self._read_download(self._download, size)
            except Exception:  # noqa: BLE001, S110 - stores close the connection of a slow reader; resume once
                pass
        self._end_download()
        self._download = self._backend.get(self._path, self._position, self._version)
        return self._read_download(self._download, size)

    def _read_download(self, download: Download, size: int) -> bytes:
        if not (chunk := download.body.read(size)):
            raise ConnectionError("the download ended early")
        self._download_position = self._position + len(chunk)
        return chunk

    def _end_download(self) -> None:
        download, self._download = self._download, None
        if download is not None:
            in_thread(download.body.close)  # It blocks while an abandoned read is still waiting.

    def close(self) -> None:
        self._end_download()
        super().close()


def _read_all(download: Download) -> bytes:
    with closing(download.body):
        return download.body.read()
