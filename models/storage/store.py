"""The file store for documents and results: a local folder by default, or an object store.

A file is written once, under a unique name in `staging`, and moved to its final path in the transaction that records
it. With an object store, a staged file is a temporary file of this process, and `placement` uploads it just before
that transaction.
"""

import glob
import os
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext, suppress
from datetime import datetime, timedelta
from functools import partial
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, BinaryIO, Final, cast
from uuid import UUID, uuid4

from domain.config.sources import FILES_FOLDER
from domain.errors import NotFound, RequestRejected
from domain.job.submission import describe_size_limit
from models.jobs.records import StoredFile
from models.storage.errors import must_exist, store_errors
from models.storage.remote.files import RemoteFiles, StagedFile
from models.storage.remote.urls import earlier_folder, resolve

CHUNK_BYTES: Final = 256 * 1024
STAGING: Final = "staging"
"""The folder for files that are incomplete or not yet committed to a job."""
FILES: Final = FILES_FOLDER
"""The folder for documents and results."""
MAX_STAGED_AGE_S: Final = 24 * 3600.0
REQUEST_PATIENCE_S: Final = 3.0
WORKER_PATIENCE_S: Final = 10.0
"""How long an object store may take to answer a probe, while an HTTP request or a worker is waiting for it."""


def staged_path(job_id: UUID) -> str:
    """A unique staging path that starts with the job id, so that erasure can find it."""
    return f"{STAGING}/{job_id}.{uuid4().hex}"


class StoreGuard:
    """Decides whether a process may use its store. This one always accepts it; see `guard.MarkGuard`."""

    is_hanging = False
    """Whether the store's mount has hung since the start. It then counts as down, and nothing may touch its path."""

    def require(self) -> None:
        """Raise `StoreUnavailable` unless the store is accepted. Once it is, this makes no call."""

    def check(self) -> None:
        """Like `require`, but look at the store again."""

    def when_accepted(self, action: Callable[[], object]) -> None:
        """Run an action that changes the installation: now if the store is accepted, or else before its first use."""
        action()


UNGUARDED: Final = StoreGuard()


class Store:
    """The files below one URL. Methods raise `StoreUnavailable` if the disk is full or the service is down.

    Args:
        spool: with an object store, the folder for temporary files.
        guard: makes a store that is not the database's count as down.

    Raises:
        BadSetting: the URL's scheme is unknown, or its library is not installed.
    """

    def __init__(
        self,
        url: str,
        *,
        spool: Path | None = None,
        patience_s: float = REQUEST_PATIENCE_S,
        guard: StoreGuard = UNGUARDED,
    ) -> None:
        location = resolve(url, "PARSEGATE_RESULTS_URL")
        self.url = url.rstrip("/")
        self.guard = guard
        self.folder = location if isinstance(location, Path) else None
        self.remote = None if isinstance(location, Path) else RemoteFiles(location, patience_s, spool)
        self._root = str(self.folder)
        self._earlier = None if self.folder is None else earlier_folder(self.folder)
        self._reopen = partial(Store, url, spool=spool, patience_s=patience_s)

    def __reduce__(self) -> tuple[object, ...]:
        """Another process opens the same store again, without the guard."""
        return self._reopen, ()

    def local_path(self, path: str) -> str:
        """Where a folder store has a file: in its folder, unless only an earlier release's place has it."""
        own, *earlier = self._places(path)
        return earlier[0] if earlier and not os.path.exists(own) else own

    def _places(self, path: str) -> list[str]:
        """Nothing new is written to the earlier folder, which is outside the store and may be shared."""
        places = [f"{self._root}/{path}"]
        if self._earlier is not None and os.path.exists(earlier := f"{self._earlier}/{path}"):
            places.append(earlier)
        return places

    def check(self) -> None:
        """Raise `StoreUnavailable` unless the store is accepted and, if it is an object store, answers."""
        self.guard.require()
        if self.remote:
            self.remote.check()

    def write(
        self, path: str, chunks: Iterable[bytes], *, max_bytes: int | None = None, allow_empty: bool = False
    ) -> StoredFile:
        """Write a file and return its hash and size. Raises `RequestRejected` if it is too large, or wrongly empty."""
        with self.writing(path, max_bytes=max_bytes, allow_empty=allow_empty) as writer:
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
        self.guard.require()
        if self.remote:
            return _SpoolWriter(self.remote, path, max_bytes, allow_empty, is_staged=in_place)
        self._make_staging_folder()
        part = f"{self._root}/{path if in_place else f'{STAGING}/{uuid4().hex}.part'}"
        return _DiskWriter(f"{self._root}/{path}", part, max_bytes, allow_empty)

    def temporary_file(self) -> IO[bytes]:
        """A file without a name, beside the staged files: the system's temporary folder may be in memory."""
        self.guard.require()
        if self.remote:
            return self.remote.temporary_file()
        self._make_staging_folder()
        with _disk_errors("written"):
            return TemporaryFile(dir=f"{self._root}/{STAGING}")

    def _make_staging_folder(self) -> None:
        folder = f"{self._root}/{STAGING}"
        if not os.path.isdir(folder):
            self._check_still_mounted()
            with _disk_errors("written"):
                os.makedirs(folder, mode=0o700, exist_ok=True)

    def delete_stale_staged(self, now: datetime) -> int:
        """Delete what interrupted writes left in `staging` over a day ago. Return the number of files and uploads."""
        self.guard.require()
        before = now - timedelta(seconds=MAX_STAGED_AGE_S)
        if self.remote:
            stale = [path for path, at in self.remote.list_files(STAGING) if at and at.timestamp() < before.timestamp()]
            for path in stale:
                self.remote.delete(path)
            return len(stale) + self.remote.abort_uploads(STAGING, before, now)
        folder, removed = f"{self._root}/{STAGING}", 0
        if not os.path.isdir(folder):
            return 0
        with _disk_errors("cleaned up"), os.scandir(folder) as entries:
            for entry in entries:
                # Its writer may have just moved it.
                with suppress(FileNotFoundError):
                    if entry.stat().st_mtime < before.timestamp():
                        os.unlink(entry.path)
                        removed += 1
        return removed

    def delete_staged(self, prefix: str) -> None:
        """Delete the files in `staging` whose names start with `prefix`."""
        self.guard.require()
        if self.remote:
            found = [path for path, _ in self.remote.list_files(STAGING, prefix)]
        else:
            found = glob.glob(f"{STAGING}/{prefix}*", root_dir=self._root)
        for path in found:
            self.delete(path)

    def delete_folder(self, folder: str) -> None:
        """Delete a folder that has only files, if it exists."""
        self.guard.require()
        if self.remote:
            for path, _ in self.remote.list_files(folder):
                self.delete(path)
            return
        for place in self._places(folder):
            with _disk_errors("written"), suppress(FileNotFoundError):
                shutil.rmtree(place)

    @contextmanager
    def open(self, path: str) -> Iterator[BinaryIO]:
        """Open a seekable file for reading; an object is downloaded first. Raises `NotFound` if it is missing."""
        self.guard.require()
        with _disk_errors("read"), self._must_exist(path):
            opened = self.remote.download(path) if self.remote else open(self.local_path(path), "rb")  # noqa: SIM115
        with opened:
            yield cast(BinaryIO, opened)

    def open_lazily(self, path: str) -> AbstractContextManager[IO[bytes]]:
        """Like `open`, but an object is downloaded as it is read, so reading may raise `StoreUnavailable`."""
        self.guard.require()
        if self.remote and path in self.remote.staged:
            return nullcontext(self.remote.staged[path].content)
        return self.remote.open_ranged(path) if self.remote else self.open(path)

    def read(self, path: str) -> bytes:
        """Read a whole file. Raises `NotFound` if it is missing."""
        with _disk_errors("read"), self.open(path) as opened:
            return opened.read()

    def read_head(self, path: str, size: int) -> bytes:
        """Read a file's first bytes, at most `CHUNK_BYTES`, without downloading the rest. Raises `NotFound`."""
        self.guard.require()
        if self.remote:
            with closing(self.remote.stream(path)) as chunks:
                return next(chunks, b"")[:size]
        with _disk_errors("read"), self.open(path) as opened:
            return opened.read(size)

    def link(self, source: str, target: str) -> None:
        """Copy a file, as a hard link where the disk has those. Raises `NotFound` if `source` is missing.

        Sharing the bytes is safe because files are never modified in place.
        """
        self.guard.require()
        if self.remote:
            self.write(target, self.remote.stream(source), allow_empty=True)
            return
        new = f"{self._root}/{target}"
        with _disk_errors("written"), self._must_exist(source):
            _make_parent(new)
            try:
                os.link(self.local_path(source), new)
            except OSError:
                # Mounts without hard links answer EPERM, EOPNOTSUPP, EIO and more. A real fault stops the copy too.
                with self.open(source) as original:
                    self.write(target, iter(partial(original.read, CHUNK_BYTES), b""), allow_empty=True)
            else:
                os.utime(new)  # Staged files are deleted by age.

    def move(self, source: str, target: str) -> None:
        """Move a staged file atomically, replacing `target`. Raises `NotFound` if `source` is missing.

        In a transaction, call it inside `placement.placing`, or it would wait for an object store.
        """
        self.move_all({source: target})

    def move_all(self, targets: Mapping[str, str]) -> None:
        """`move` each key to its value, in order, and then sync each target folder once."""
        if self.remote:
            self.remote.move_all(targets)
            return
        with _disk_errors("written"):
            for source, target in targets.items():
                new = f"{self._root}/{target}"
                with self._must_exist(source):
                    _make_parent(new)
                    os.replace(f"{self._root}/{source}", new)
            for folder in {os.path.dirname(target) for target in targets.values()}:
                _sync_folder(f"{self._root}/{folder}")

    def discard(self, path: str) -> None:
        """Delete a file that this process staged, unless it was moved. It makes no request to an object store."""
        if self.remote:
            self.remote.discard(path)
            return
        with _disk_errors("written"), suppress(FileNotFoundError):
            os.unlink(f"{self._root}/{path}")

    def delete(self, path: str) -> None:
        """Delete a file if it exists."""
        self.guard.require()
        if self.remote:
            (self.remote.discard if path in self.remote.staged else self.remote.delete)(path)
            return
        for place in self._places(path):
            with _disk_errors("written"), suppress(NotFound), self._must_exist(path):
                os.unlink(place)

    def exists(self, path: str) -> bool:
        """False only if the file is not found. Any other error, such as a denied permission, is raised."""
        self.guard.require()
        if self.remote:
            return self.remote.exists(path)
        try:
            with _disk_errors("read"), self._must_exist(path):
                os.stat(self.local_path(path))
        except NotFound:
            return False
        return True

    @contextmanager
    def _must_exist(self, path: str) -> Iterator[None]:
        """Convert `FileNotFoundError` to `NotFound`, unless the whole store is gone."""
        try:
            with must_exist(path):
                yield
        except NotFound:
            self._check_still_mounted()
            raise

    def _check_still_mounted(self) -> None:
        """Call this before believing that something is missing: an unmounted volume looks like an empty folder."""
        if self.folder is not None:
            self.guard.check()


def _disk_errors(action: str) -> AbstractContextManager[None]:
    return store_errors(action, is_local=True)


class Writer:
    """A file being written."""

    def __init__(self, file: IO[bytes], max_bytes: int | None, allow_empty: bool) -> None:
        self._file, self._max_bytes, self._allow_empty = file, max_bytes, allow_empty
        self._hash, self._size = sha256(), 0
        self._is_finished = False

    @property
    def content(self) -> StoredFile:
        """The hash and size of the bytes written so far."""
        return StoredFile(self._hash.hexdigest(), self._size)

    def write(self, chunk: bytes) -> None:
        """Append to the file. Raises `RequestRejected` if it would exceed the size limit."""
        self._size += len(chunk)
        if self._max_bytes is not None and self._size > self._max_bytes:
            raise RequestRejected(f"The file exceeds {describe_size_limit(self._max_bytes)}.", reason="file_too_large")
        self._hash.update(chunk)
        with _disk_errors("written"):
            self._file.write(chunk)

    def commit(self) -> StoredFile:
        """Finish the file. Raises `RequestRejected` if it is empty."""
        if not self._size and not self._allow_empty:
            raise RequestRejected("The file is empty.", reason="file_empty")
        with _disk_errors("written"):
            self._file.flush()
            self._keep()
        self._is_finished = True
        return self.content

    def discard(self) -> None:
        """Delete the file unless it was committed."""
        if not self._is_finished:
            # Closing flushes the buffer, which fails on a full disk. Delete the file anyway.
            with suppress(OSError):
                self._file.close()
            with _disk_errors("cleaned up"):
                self._remove()
            self._is_finished = True

    def _keep(self) -> None:
        raise NotImplementedError

    def _remove(self) -> None:
        """Do nothing, because nothing remains of an anonymous file."""


class _DiskWriter(Writer):
    """Writes to `part`, which `commit` syncs and renames to `path` if they differ."""

    def __init__(self, path: str, part: str, max_bytes: int | None, allow_empty: bool) -> None:
        self._path, self._part = path, part
        with _disk_errors("written"):
            file = os.fdopen(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")
        super().__init__(file, max_bytes, allow_empty)

    def _keep(self) -> None:
        os.fsync(self._file.fileno())
        self._file.close()
        if self._part != self._path:
            _make_parent(self._path)
            os.replace(self._part, self._path)
            _sync_folder(os.path.dirname(self._path))

    def _remove(self) -> None:
        Path(self._part).unlink(missing_ok=True)  # Erasing the document may have deleted it.


class _SpoolWriter(Writer):
    """Writes to a temporary file, which `commit` keeps as a staged file or uploads."""

    def __init__(
        self, remote: RemoteFiles, path: str, max_bytes: int | None, allow_empty: bool, *, is_staged: bool
    ) -> None:
        super().__init__(remote.temporary_file(), max_bytes, allow_empty)
        self._remote, self._path, self._is_staged = remote, path, is_staged

    def _keep(self) -> None:
        if self._is_staged:
            self._remote.staged[self._path] = StagedFile(self._file, self.content.sha256)
        else:
            with self._file:
                self._remote.put(self._path, self._file)


def _make_parent(path: str) -> None:
    if not os.path.isdir(folder := os.path.dirname(path)):
        os.makedirs(folder, mode=0o700, exist_ok=True)


def _sync_folder(folder: str) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
