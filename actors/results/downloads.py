"""Writes a result's archive, downloading only the files and bytes that an earlier archive lacks.

Several files are downloaded at a time, each to a temporary file. The message's own thread does everything that needs
the database or a permit, and adds the files in a fixed order: `placement` relies on a repeated write having the same
bytes.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final
from uuid import UUID

from domain.clock import boot_seconds
from domain.job.documents import StagedArchive
from domain.result.artifacts import Artifact, ResumePoint
from domain.result.missing_files import with_missing_files
from llamaparse.provider import Download, DownloadFailed
from models.storage.result_archive import ArchiveWriter, ResultArchive, write_archive
from models.storage.spool import Spool
from models.storage.store import Store, staged_path

TRIES_PER_FILE: Final = 3
MAX_UNREACHABLE: Final = 3
"""After this many consecutive files whose server does not respond, the rest are skipped: each would time out."""
SKIPPED: Final = "the download server did not respond"

MAX_AHEAD: Final = 32
"""The most files of a result that are downloading or waiting for their place in the archive."""
FEW_FILES: Final = 8
QUICK_S: Final = 0.1
"""A few files are downloaded one by one unless that takes longer than this. Threads cost a fifth more CPU."""
PROGRESS_INTERVAL_S: Final = 1.0

OpenDownload = Callable[[Artifact, ResumePoint | None], AbstractContextManager[Download]]
"""Called in the message's thread. What it returns may be entered in any thread."""
Submit = Callable[[Callable[[], None]], Future[None] | None]
"""Starts work in another thread, or returns None if none is free."""


@dataclass
class _Transfer:
    """The tries to download one file.

    Attributes:
        resume_at: the end of the bytes that the earlier archive has.
        content: what the latest try received. With `is_resumed`, it starts at `resume_at`.
        error: why the latest try failed.
        running: the try that another thread is making.
    """

    file: Artifact
    resume_at: ResumePoint | None
    content: Spool
    is_resumed: bool = False
    error: DownloadFailed | None = None
    tries: int = 0
    running: Future[None] | None = None
    is_abandoned: bool = False

    @property
    def new_resume_point(self) -> ResumePoint | None:
        """Where to continue, if the latest try broke off after bytes that are worth keeping."""
        if self.error is None or self.error.resume_at == self.resume_at:
            return None
        return self.error.resume_at

    @property
    def needs_try(self) -> bool:
        if self.running is not None:
            return False
        if self.error is None:
            return not self.tries
        is_final = self.error.permanent or self.error.unreachable or self.new_resume_point is not None
        return not is_final and self.tries < TRIES_PER_FILE

    def run(self, opening: AbstractContextManager[Download], on_chunk: Callable[[], None] = lambda: None) -> None:
        """Make one try, in any thread."""
        self.content.clear()
        try:
            with opening as download:
                self.file = replace(self.file, content_type=download.content_type or self.file.content_type)
                self.is_resumed = download.is_resumed
                for chunk in download.chunks:
                    if self.is_abandoned:
                        return
                    on_chunk()
                    self.content.write(chunk)
        except DownloadFailed as error:
            self.end_try(error)
        else:
            self.end_try(None)

    def end_try(self, error: DownloadFailed | None) -> None:
        self.error = error
        self.tries += 1

    def close(self) -> None:
        """Stop a running try, and delete the content."""
        self.is_abandoned = True
        if self.running is None:
            self.content.clear()
        else:
            self.running.add_done_callback(lambda _: self.content.clear())


@dataclass
class DownloadPass:
    """One try at each missing file of a result.

    Args:
        earlier: an archive of the same result, with the files that are downloaded already.
        on_progress: called often while files are downloading, in the caller's thread.
        submit: without it, the files are downloaded one by one.

    Attributes:
        errors: why each file that is still missing failed.
        has_progressed: a file arrived, or more of one that can be resumed.
    """

    open_download: OpenDownload
    earlier: ResultArchive | None = None
    on_progress: Callable[[], None] = lambda: None
    submit: Submit = lambda work: None
    errors: dict[str, DownloadFailed] = field(default_factory=dict, init=False)
    has_progressed: bool = field(default=False, init=False)
    _threads_from_s: float = field(default=0.0, init=False)

    @property
    def retryable_error(self) -> DownloadFailed | None:
        """The first failure that may pass, if there was one."""
        return next((error for error in self.errors.values() if not error.permanent), None)

    def stage(
        self,
        store: Store,
        job_id: UUID,
        parts: Iterable[tuple[str, bytes | memoryview]],
        files: Sequence[Artifact],
        *,
        warnings: Iterable[str] = (),
        is_wanted: Callable[[], bool] = lambda: True,
    ) -> StagedArchive | None:
        """Download the files, and write the whole archive to the staging area. The caller moves or deletes it.

        Args:
            is_wanted: asked after the downloads. If False, nothing is copied from `earlier`, and None is returned.

        Raises:
            ResultLost: `earlier` is damaged.
            StoreUnavailable: the store can't be written now.
        """
        path = staged_path(job_id)
        writer = store.new_writer(path)
        try:
            with write_archive(writer) as archive:
                self._download_all(store, archive, [file for file in files if self._stored(file) is None])
                if not is_wanted():
                    return None
                self._add_the_rest(archive, files)
                for name, part in parts:
                    archive.add_part(name, part)
            size = writer.commit().size
        finally:
            writer.discard()
        is_retrying = self.retryable_error is not None
        return StagedArchive(path, size, with_missing_files(warnings, archive.artifacts, is_retrying=is_retrying))

    def _download_all(self, store: Store, archive: ArchiveWriter, files: Sequence[Artifact]) -> None:
        # Files that were skipped last time go first, so that a few dead links cannot block them for good.
        waiting = deque(sorted(files, key=lambda file: not self._was_skipped(file)))
        ahead = deque[_Transfer]()
        self._threads_from_s = boot_seconds() + (QUICK_S if len(files) <= FEW_FILES else 0.0)
        unreachable = 0
        try:
            while waiting or ahead:
                while waiting and len(ahead) < MAX_AHEAD:
                    file = waiting.popleft()
                    ahead.append(_Transfer(file, self._resume_point(file), Spool(store)))
                first = ahead[0]
                if unreachable >= MAX_UNREACHABLE and first.needs_try:
                    first.end_try(DownloadFailed(SKIPPED, unreachable=True))
                if first.running is not None or first.needs_try:
                    self._advance(ahead, may_start=unreachable < MAX_UNREACHABLE)
                    continue
                with closing(ahead.popleft()):
                    self._add(archive, first)
                if first.error is not None and first.error.unreachable:
                    unreachable += 1
                else:
                    unreachable = 0
        finally:
            for transfer in ahead:
                transfer.close()

    def _advance(self, transfers: Sequence[_Transfer], *, may_start: bool) -> None:
        """Start as many tries as there are threads for, and wait for one to end."""
        self.on_progress()
        if may_start:
            self._start(transfers)
        running = [transfer.running for transfer in transfers if transfer.running is not None]
        if running:
            wait(running, PROGRESS_INTERVAL_S, FIRST_COMPLETED)
        for transfer in transfers:
            if transfer.running is not None and transfer.running.done():
                transfer.running.result()  # Raises what is not the file's fault, such as a full disk.
                transfer.running = None

    def _start(self, transfers: Sequence[_Transfer]) -> None:
        for transfer in transfers:
            if not transfer.needs_try:
                continue
            try:
                opening = self.open_download(transfer.file, transfer.resume_at)
            except DownloadFailed as error:
                transfer.end_try(error)
                continue
            if boot_seconds() >= self._threads_from_s:
                transfer.running = self.submit(partial(transfer.run, opening))
            if transfer.running is None:
                if not any(other.running for other in transfers):
                    transfer.run(opening, self.on_progress)
                return

    def _add(self, archive: ArchiveWriter, transfer: _Transfer) -> None:
        name = transfer.file.name
        if transfer.error is None:
            archive.add_artifact(transfer.file, self._all_chunks(transfer))
            self.has_progressed = True
            return
        self.errors[name] = transfer.error
        if transfer.new_resume_point is not None:
            archive.add_interrupted(name, self._all_chunks(transfer), transfer.new_resume_point)
            self.has_progressed = True

    def _all_chunks(self, transfer: _Transfer) -> Iterator[bytes]:
        if transfer.is_resumed:
            assert self.earlier is not None
            yield from self.earlier.iter_interrupted(transfer.file.name)
        for chunk in transfer.content.chunks():
            self.on_progress()
            yield chunk

    def _add_the_rest(self, archive: ArchiveWriter, files: Sequence[Artifact]) -> None:
        """Copy what `earlier` has, list the missing files, and restore the provider's order."""
        for file in files:
            if (stored := self._stored(file)) is not None:
                assert self.earlier is not None
                archive.add_artifact(replace(stored, pointer=file.pointer), self.earlier.iter_artifact(file.name))
            elif file.name in self.errors:
                archive.add_missing(file, str(self.errors[file.name]))
                if self.earlier is not None:
                    archive.copy_interrupted(self.earlier, file.name)
        positions = {file.name: position for position, file in enumerate(files)}
        archive.artifacts.sort(key=lambda artifact: positions[artifact.name])

    def _earlier_entry(self, file: Artifact) -> Artifact | None:
        return None if self.earlier is None else self.earlier.artifacts.get(file.name)

    def _stored(self, file: Artifact) -> Artifact | None:
        entry = self._earlier_entry(file)
        return entry if entry is not None and entry.is_stored else None

    def _was_skipped(self, file: Artifact) -> bool:
        entry = self._earlier_entry(file)
        return entry is not None and entry.error == SKIPPED

    def _resume_point(self, file: Artifact) -> ResumePoint | None:
        return None if self.earlier is None else self.earlier.resume_point(file.name)
