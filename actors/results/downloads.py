"""Writes a result's archive, downloading only the files and bytes that an earlier archive lacks."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Final
from uuid import UUID

from domain.job.documents import StagedArchive
from domain.result.artifacts import Artifact, ResumePoint
from domain.result.missing_files import with_missing_files
from llamaparse.provider import Download, DownloadFailed
from models.storage.result_archive import ArchiveWriter, ResultArchive, write_archive
from models.storage.store import Store, staged_path

TRIES_PER_FILE: Final = 3
MAX_UNREACHABLE: Final = 3
"""After this many consecutive files whose server does not respond, the rest are skipped: each would time out."""
SKIPPED: Final = "the download server did not respond"

OpenDownload = Callable[[Artifact, ResumePoint | None], AbstractContextManager[Download]]


@dataclass
class DownloadPass:
    """One try at each missing file of a result.

    Args:
        earlier: an archive of the same result, with the files that are downloaded already.
        on_progress: called for every downloaded chunk.

    Attributes:
        errors: why each file that is still missing failed.
        has_progressed: a file arrived, or more of one that can be resumed.
    """

    open_download: OpenDownload
    earlier: ResultArchive | None = None
    on_progress: Callable[[], None] = lambda: None
    errors: dict[str, DownloadFailed] = field(default_factory=dict, init=False)
    has_progressed: bool = field(default=False, init=False)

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
                self._download_all(archive, [file for file in files if self._stored(file) is None])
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

    def _download_all(self, archive: ArchiveWriter, files: Sequence[Artifact]) -> None:
        unreachable = 0
        # Files that were skipped last time go first, so that a few dead links cannot block them for good.
        for file in sorted(files, key=lambda file: not self._was_skipped(file)):
            if unreachable >= MAX_UNREACHABLE:
                self.errors[file.name] = DownloadFailed(SKIPPED)
            elif (error := self._download(archive, file)) is None:
                unreachable = 0
            else:
                self.errors[file.name] = error
                unreachable = unreachable + 1 if error.unreachable else 0

    def _download(self, archive: ArchiveWriter, file: Artifact) -> DownloadFailed | None:
        """Download a file into the archive, with retries. Returns the last error if that failed."""
        resume_at = self._resume_point(file)
        for tries in count(1):
            self.on_progress()
            try:
                with self.open_download(file, resume_at) as download:
                    typed = replace(file, content_type=download.content_type or file.content_type)
                    archive.add_artifact(typed, self._all_chunks(file, download))
                break
            except DownloadFailed as error:
                if error.resume_at is not None and error.resume_at != resume_at:
                    archive.keep_interrupted(file.name, error.resume_at)
                    self.has_progressed = True
                    return error
                if error.permanent or error.unreachable or tries == TRIES_PER_FILE:
                    return error
        self.has_progressed = True
        return None

    def _all_chunks(self, file: Artifact, download: Download) -> Iterator[bytes]:
        if download.is_resumed:
            assert self.earlier is not None
            yield from self.earlier.iter_interrupted(file.name)
        for chunk in download.chunks:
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
