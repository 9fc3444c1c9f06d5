"""What Parsegate needs from an object store, and its implementation for any fsspec file system."""

import shutil
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import IO, Any, Final, Protocol

from fsspec.spec import AbstractBufferedFile

BLOCK_BYTES: Final = 8 * 1024 * 1024
BUCKET_PROTOCOLS: Final = frozenset({"gs", "gcs", "az", "abfs", "abfss", "s3"})
"""These have no folders, and their `makedirs` would create the bucket."""


@dataclass(frozen=True)
class Download:
    """An object's bytes from some offset to its end. `size` and `version` are those of the whole object."""

    body: IO[bytes]
    size: int
    version: str | None = None


class Backend(Protocol):
    """The objects below one prefix. A missing object raises `FileNotFoundError`, a denied request `PermissionError`."""

    def probe(self) -> None:
        """Make one cheap request, and raise unless the store can be used."""

    def get(self, path: str, start: int = 0, version: str | None = None) -> Download:
        """Start a download. A negative `start` counts from the end.

        Fails if the object no longer has `version`, and raises `FileArchived` if it must be restored first.
        """

    def put(self, path: str, content: IO[bytes]) -> None:
        """Create or replace an object atomically."""

    def delete(self, path: str) -> None: ...

    def list_files(self, folder: str, prefix: str) -> Iterator[tuple[str, datetime | None]]:
        """The path and modification time of each object in `folder` whose name starts with `prefix`."""

    def abort_uploads(self, folder: str, before: datetime, now: datetime) -> int:
        """Abort the multipart uploads in `folder` that began before a time. Return their number."""


class FsspecBackend:
    def __init__(self, files: Any, root: str) -> None:
        self._files, self._root = files, root.rstrip("/")
        protocols = [files.protocol] if isinstance(files.protocol, str) else files.protocol
        self._has_folders = BUCKET_PROTOCOLS.isdisjoint(protocols)

    def probe(self) -> None:
        with suppress(FileNotFoundError):
            self._files.info(f"{self._root}/probe")

    def get(self, path: str, start: int = 0, version: str | None = None) -> Download:
        body = self._files.open(f"{self._root}/{path}", "rb", block_size=BLOCK_BYTES)
        body.seek(0, 2)
        size = body.tell()
        body.seek(max(size + start, 0) if start < 0 else start)
        return Download(body, size)

    def put(self, path: str, content: IO[bytes]) -> None:
        target = f"{self._root}/{path}"
        if self._has_folders:
            self._files.makedirs(target.rpartition("/")[0], exist_ok=True)
        file = self._files.open(target, "wb", block_size=BLOCK_BYTES, autocommit=False)
        try:
            shutil.copyfileobj(content, file)
        except BaseException:
            if isinstance(file, AbstractBufferedFile):
                file.closed = True  # With some clients, closing would publish the truncated file.
            file.discard()
            raise
        file.close()
        file.commit()

    def delete(self, path: str) -> None:
        self._files.rm_file(f"{self._root}/{path}")

    def list_files(self, folder: str, prefix: str) -> Iterator[tuple[str, datetime | None]]:
        with suppress(FileNotFoundError):
            for entry in self._files.ls(f"{self._root}/{folder}", detail=True):
                name = entry["name"].rpartition("/")[2]
                if entry["type"] == "file" and name.startswith(prefix):
                    yield f"{folder}/{name}", self._modified(entry["name"])

    def _modified(self, name: str) -> datetime | None:
        with suppress(NotImplementedError, FileNotFoundError):
            modified: datetime = self._files.modified(name)
            return modified
        return None

    def abort_uploads(self, folder: str, before: datetime, now: datetime) -> int:
        """Do nothing: Google Cloud Storage and Azure discard unfinished uploads themselves, after a week."""
        return 0
