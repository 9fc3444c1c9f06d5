"""The files of a store that is not on a local disk. Staged files are anonymous temporary files of this process."""

import io
import os
import shutil
from collections.abc import Callable, Generator, Mapping
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Final
from uuid import uuid4

import structlog

from domain.errors import FileArchived
from models.storage.errors import must_exist, store_errors
from models.storage.remote.backend import Backend
from models.storage.remote.ranged_file import RangedFile
from models.storage.remote.watchdog import Watchdog, in_thread

BUFFER_BYTES: Final = 256 * 1024


log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


@dataclass
class StagedFile:
    """A file that waits to be moved into place. `confirm` is set once the file has been uploaded ahead of its move."""

    content: IO[bytes]
    sha256: str
    confirm: Callable[[], None] | None = None


class RemoteFiles:
    """Methods raise `StoreUnavailable` once the store has not answered for `patience_s`.

    Args:
        spool: the folder for temporary files. The system's is used if this one is not writable.
    """

    def __init__(self, backend: Backend, patience_s: float, spool: Path | None = None) -> None:
        self._backend, self._spool = backend, spool
        self._watchdog = Watchdog(backend.probe, self._probe_writing, patience_s)
        self.staged: dict[str, StagedFile] = {}
        self._probe_id = uuid4()

    def check(self) -> None:
        with store_errors("reached", is_local=False):
            self._watchdog.check()

    def temporary_file(self) -> IO[bytes]:
        is_usable = self._spool is not None and os.access(self._spool, os.W_OK)
        with store_errors("written", is_local=True):
            return TemporaryFile(dir=self._spool if is_usable else None)

    def put(self, path: str, content: IO[bytes], on_wait: Callable[[], None] = lambda: None) -> None:
        """Upload a file. The caller closes it afterwards, which also ends an abandoned request."""

        def progress() -> int:
            on_wait()
            return content.tell()

        with store_errors("written", is_local=False):
            size = content.seek(0, os.SEEK_END)
            content.seek(0)
            self._watchdog.upload(partial(self._backend.put, path, content), size, progress)

    def _probe_writing(self) -> None:
        path = f"staging/{self._probe_id.hex}.probe"  # The scheduler removes it if the deletion fails.
        with suppress(PermissionError):
            self._backend.put(path, io.BytesIO())
            in_thread(partial(self._delete_probe, path))

    def _delete_probe(self, path: str) -> None:
        self._backend.delete(path)
        self._probe_id = uuid4()  # Only now, so that files do not pile up in a store that refuses deletions.

    def move_all(self, targets: Mapping[str, str]) -> None:
        """Finish the moves of staged files, uploading those that `placement.placing` has not."""
        for source, target in targets.items():
            with must_exist(source):
                if source not in self.staged:
                    raise FileNotFoundError(source)
            staged = self.staged.pop(source)
            with staged.content:
                (staged.confirm or partial(self.put, target, staged.content))()

    def discard(self, path: str) -> None:
        if (staged := self.staged.pop(path, None)) is not None:
            staged.content.close()

    def download(self, path: str) -> IO[bytes]:
        """A local copy of a file, which the caller closes."""
        if (staged := self.staged.get(path)) is not None:
            copy: IO[bytes] = os.fdopen(os.dup(staged.content.fileno()), "rb")
        else:
            with ExitStack() as on_error:
                copy = on_error.enter_context(self.temporary_file())
                download = self._read(path, partial(self._backend.get, path))
                self._read(path, partial(_copy, download.body, copy), download.size)
                on_error.pop_all()
        copy.seek(0)
        return copy

    def open_ranged(self, path: str) -> IO[bytes]:
        return io.BufferedReader(RangedFile(self._backend, path, partial(self._read, path)), BUFFER_BYTES)

    def stream(self, path: str) -> Generator[bytes]:
        """A file's bytes in chunks, with one request."""
        body = self._read(path, lambda: self._backend.get(path).body)
        try:
            while chunk := self._read(path, partial(body.read, BUFFER_BYTES), BUFFER_BYTES):
                yield chunk
        finally:
            in_thread(body.close)

    def exists(self, path: str) -> bool:
        def look() -> bool:
            try:
                self._backend.get(path, -1).body.close()
            except FileNotFoundError:
                return False
            except FileArchived:
                return True
            return True

        return self._read(path, look)

    def delete(self, path: str) -> None:
        with store_errors("written", is_local=False), suppress(FileNotFoundError):
            self._watchdog.run(partial(self._backend.delete, path))

    def list_files(self, folder: str, prefix: str = "") -> list[tuple[str, datetime | None]]:
        """List files, like `Backend.list_files`.

        The list is empty if that is denied, so that deleting documents still works.
        """
        with store_errors("read", is_local=False):
            try:
                return self._watchdog.run(lambda: list(self._backend.list_files(folder, prefix)), None)
            except PermissionError as error:
                log.warning("cannot list leftover files", folder=folder, error=str(error))
                return []

    def abort_uploads(self, folder: str, before: datetime, now: datetime) -> int:
        with store_errors("cleaned up", is_local=False):
            return self._watchdog.run(partial(self._backend.abort_uploads, folder, before, now), None)

    def _read[T](self, path: str, request: Callable[[], T], size: int = 0) -> T:
        with store_errors("read", is_local=False), must_exist(path):
            return self._watchdog.run(request, size)


def _copy(body: IO[bytes], copy: IO[bytes]) -> None:
    with closing(body):
        shutil.copyfileobj(body, copy, BUFFER_BYTES)
    copy.flush()
