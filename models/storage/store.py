"""The file store for documents and results: any fsspec URL, a local folder by default.

A file is written once, under a unique name in `staging`, and moved to its final path in the transaction that records
it. Only that move makes it visible and durable.
"""

from __future__ import annotations

import glob
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from datetime import datetime
from hashlib import sha256
from pathlib import Path
from typing import Any, BinaryIO, Final, cast
from uuid import UUID, uuid4

import fsspec
from fsspec.implementations.local import LocalFileSystem

from domain.errors import BadSetting, NotFound, OrderRefused, ParsegateError, StoreUnavailable
from domain.job.submission import describe_size_limit
from models.db.database import allow_long_idle
from models.jobs.records import StoredFile

CHUNK_BYTES: Final = 256 * 1024
STAGING: Final = "staging"
"""The folder for files that are incomplete or not yet committed to a job."""
FILES: Final = "files"
"""The folder for documents and results."""
MAX_STAGED_AGE_S: Final = 24 * 3600.0


def staged_path(job_id: UUID) -> str:
    """A unique staging path that starts with the job id, so that erasure can find it."""
    return f"{STAGING}/{job_id}.{uuid4().hex}"


@contextmanager
def store_errors(action: str, *, is_local: bool) -> Iterator[None]:
    """Convert a storage backend's errors to `StoreUnavailable`. `action` completes "could not be ..."."""
    try:
        yield
    except ParsegateError:
        raise
    except OSError as error:
        raise StoreUnavailable(f"The file store could not be {action}: {error.strerror or error}") from error
    except Exception as error:
        # Remote backends raise their own exception types when the service is unreachable.
        if is_local:
            raise
        raise StoreUnavailable(f"The file store could not be {action}: {type(error).__name__}: {error}") from error


class Store:
    """The files below one URL. Methods raise `StoreUnavailable` if the disk is full or the service is down.

    Raises:
        BadSetting: the URL's scheme is unknown, or its library is not installed.
    """

    def __init__(self, url: str) -> None:
        try:
            self._files, self._root = fsspec.core.url_to_fs(url)
        except (ValueError, ImportError) as error:
            raise BadSetting(f"Cannot use PARSEGATE_RESULTS_URL: {error}") from None
        self.url = url.rstrip("/")
        self._local = isinstance(self._files, LocalFileSystem)

    def __repr__(self) -> str:
        return f"Store({self._root!r})"

    @property
    def folder(self) -> Path | None:
        """The store's local folder; None for a remote store."""
        return Path(self._root) if self._local else None

    def write(self, path: str, chunks: Iterable[bytes], *, max_bytes: int | None = None) -> StoredFile:
        """Write a file and return its hash and size. Raises `OrderRefused` if it is empty or too large."""
        with self.writing(path, max_bytes=max_bytes) as writer:
            for chunk in chunks:
                writer.write(chunk)
        return writer.content

    def write_bytes(self, path: str, data: bytes) -> StoredFile:
        """Write a file atomically and durably, even in `staging`. It may be empty."""
        writer = self._writer(path, None, allow_empty=True, in_place=False)
        try:
            writer.write(data)
            return writer.commit()
        finally:
            writer.discard()

    @contextmanager
    def writing(self, path: str, *, max_bytes: int | None = None, allow_empty: bool = False) -> Iterator[Writer]:
        """A writer whose file is kept only if the block succeeds."""
        writer = self.new_writer(path, max_bytes=max_bytes, allow_empty=allow_empty)
        try:
            yield writer
            writer.commit()
        finally:
            writer.discard()

    def new_writer(self, path: str, *, max_bytes: int | None = None, allow_empty: bool = False) -> Writer:
        """A writer that the caller must always `discard`, after `commit` if the file is to be kept.

        A path in `staging` must be new. It is written in place, because nothing reads it before it is moved.
        """
        return self._writer(path, max_bytes, allow_empty=allow_empty, in_place=path.startswith(f"{STAGING}/"))

    def _writer(self, path: str, max_bytes: int | None, *, allow_empty: bool, in_place: bool) -> Writer:
        part = f"{self._root}/{path if in_place else f'{STAGING}/{uuid4().hex}.part'}" if self._local else None
        return Writer(self._files, f"{self._root}/{path}", part, max_bytes, allow_empty)

    def delete_stale_staged(self, now: datetime) -> int:
        """Delete the files that interrupted writes left in `staging` over a day ago. Return their number."""
        folder, removed = f"{self._root}/{STAGING}", 0
        if not self._local or not os.path.isdir(folder):
            return 0
        with self._store_errors("cleaned up"), os.scandir(folder) as entries:
            for entry in entries:
                # Its writer may have just moved it.
                with suppress(FileNotFoundError):
                    if now.timestamp() - entry.stat().st_mtime > MAX_STAGED_AGE_S:
                        os.unlink(entry.path)
                        removed += 1
        return removed

    def delete_staged(self, prefix: str) -> None:
        """Delete the files in `staging` whose names start with `prefix`."""
        with self._store_errors("read"):
            found = self._files.glob(f"{glob.escape(self._root)}/{STAGING}/{prefix}*")
        for path in found:
            self.delete(f"{STAGING}/{os.path.basename(path)}")

    @contextmanager
    def open(self, path: str) -> Iterator[BinaryIO]:
        """Open a seekable file for reading. Raises `NotFound` if it is missing."""
        with self._store_errors("read"), _must_exist(path):
            # fsspec's wrapper of a local file costs more than reading a small document.
            opened = (open if self._local else self._files.open)(f"{self._root}/{path}", "rb")
        with opened:
            yield cast(BinaryIO, opened)

    def read(self, path: str) -> bytes:
        """Read a whole file. Raises `NotFound` if it is missing."""
        with self._store_errors("read"), self.open(path) as opened:
            return opened.read()

    def link(self, source: str, target: str) -> None:
        """Copy a file, as a hard link on a local disk. Raises `NotFound` if `source` is missing.

        Sharing the bytes is safe because files are never modified in place.
        """
        old, new = f"{self._root}/{source}", f"{self._root}/{target}"
        with self._store_errors("written"), _must_exist(source):
            if self._local:
                _make_parent(new)
                os.link(old, new)
                # Staged files are deleted by age.
                os.utime(new)
            else:
                self._files.cp_file(old, new)

    def move(self, source: str, target: str) -> None:
        """Move a file, replacing `target`. Atomic on a local disk. Raises `NotFound` if `source` is missing."""
        self.move_all({source: target})

    def move_all(self, targets: Mapping[str, str]) -> None:
        """`move` each key to its value, in order, and then sync each target folder once."""
        # A remote move is a copy, which can take long.
        with nullcontext() if self._local else allow_long_idle(), self._store_errors("written"):
            for source, target in targets.items():
                old, new = f"{self._root}/{source}", f"{self._root}/{target}"
                with _must_exist(source):
                    if self._local:
                        _make_parent(new)
                        os.replace(old, new)
                    else:
                        self._files.makedirs(os.path.dirname(new), exist_ok=True)
                        self._files.mv(old, new)
            if self._local:
                for folder in {os.path.dirname(target) for target in targets.values()}:
                    _sync_folder(f"{self._root}/{folder}")

    def delete(self, path: str) -> None:
        """Delete a file if it exists."""
        with self._store_errors("written"), suppress(FileNotFoundError):
            self._files.rm_file(f"{self._root}/{path}")

    def exists(self, path: str) -> bool:
        with self._store_errors("read"):
            return bool(self._files.exists(f"{self._root}/{path}"))

    def _store_errors(self, action: str) -> AbstractContextManager[None]:
        return store_errors(action, is_local=self._local)


@contextmanager
def _must_exist(path: str) -> Iterator[None]:
    try:
        yield
    except FileNotFoundError:
        raise NotFound(f"File {path} was not found in the file store.") from None


class Writer:
    """A file being written. On a local disk the bytes go to `part`, which `commit` renames to `path` if they differ."""

    def __init__(self, files: Any, path: str, part: str | None, max_bytes: int | None, allow_empty: bool) -> None:
        self._files, self._path, self._part = files, path, part
        self._max_bytes, self._allow_empty = max_bytes, allow_empty
        self._file: Any
        self._hash, self._size = sha256(), 0
        self._is_local = part is not None
        with self._store_errors("written"):
            if part is None:
                files.makedirs(os.path.dirname(path), exist_ok=True)
                # A remote file appears atomically when it is committed.
                self._file = files.open(path, "wb", autocommit=False)
            else:
                _make_parent(part)
                self._file = os.fdopen(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")

    def _store_errors(self, action: str) -> AbstractContextManager[None]:
        return store_errors(action, is_local=self._is_local)

    @property
    def content(self) -> StoredFile:
        """The hash and size of the bytes written so far."""
        return StoredFile(self._hash.hexdigest(), self._size)

    def write(self, chunk: bytes) -> None:
        """Append to the file. Raises `OrderRefused` if it would exceed the size limit."""
        self._size += len(chunk)
        if self._max_bytes is not None and self._size > self._max_bytes:
            raise OrderRefused(f"The file exceeds {describe_size_limit(self._max_bytes)}.", reason="file_too_large")
        self._hash.update(chunk)
        with self._store_errors("written"):
            self._file.write(chunk)

    def commit(self) -> StoredFile:
        """Finish the file and sync its content. Raises `OrderRefused` if it is empty."""
        if not self._size and not self._allow_empty:
            raise OrderRefused("The file is empty.", reason="file_empty")
        with self._store_errors("written"):
            if self._part is None:
                self._file.close()
                self._file.commit()
                return self.content
            self._file.flush()
            os.fsync(self._file.fileno())
            self._file.close()
            if self._part != self._path:
                _make_parent(self._path)
                os.replace(self._part, self._path)
                _sync_folder(os.path.dirname(self._path))
        self._part = None
        return self.content

    def discard(self) -> None:
        """Delete the file unless it was committed."""
        if self._file.closed and self._part is None:
            return
        with self._store_errors("cleaned up"):
            if self._part is None:
                self._file.close()
                self._file.discard()
            else:
                # Closing flushes the buffer, which fails on a full disk. Delete the file anyway.
                with suppress(OSError):
                    self._file.close()
                Path(self._part).unlink(missing_ok=True)  # Erasing the document may have deleted it.
        self._part = None


def _make_parent(path: str) -> None:
    if not os.path.isdir(folder := os.path.dirname(path)):
        os.makedirs(folder, mode=0o700, exist_ok=True)


def _sync_folder(folder: str) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
