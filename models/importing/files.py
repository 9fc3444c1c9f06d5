"""Finds out which files the target's store lacks, and copies them from the source's folder."""

import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from hashlib import file_digest
from itertools import batched
from pathlib import Path
from threading import Event
from typing import Final, NoReturn
from uuid import uuid4

from domain.config.missing_files import is_missing
from domain.errors import NotFound, StoreUnavailable
from domain.job.states import JobState
from models.importing.errors import CannotImport
from models.importing.retries import with_retries
from models.storage.mark import read_mark
from models.storage.partial_results import files_of
from models.storage.store import CHUNK_BYTES, FILES, STAGING, Store
from models.tables import Document, Job, UploadFile

THREADS: Final = 8
"""Each copy mostly waits, for the disk's sync or the object store's answer."""
BATCH_FILES: Final = 200
SAMPLE_FILES: Final = 100
"""How many of the files that the folder lacks are looked for in the target's store."""


@dataclass(frozen=True)
class FilePlan:
    """The files to copy from a folder.

    Args:
        selected: their paths, or None for every live file, of which there may be millions.
        lost: the number of documents and results that neither store has.
    """

    folder: Path
    selected: Sequence[str] | None
    lost: int = 0

    def paths(self) -> Iterable[str]:
        """The files' paths in either store."""
        return _walk(self.folder) if self.selected is None else self.selected

    def measure(self) -> tuple[int, int]:
        """Return the number of files and their bytes."""
        count = size = 0
        for path in self.paths():
            count += 1
            size += os.path.getsize(f"{self.folder}/{path}")
        return count, size


def plan_files(folder: Path, target: Store) -> FilePlan:
    """Decide what to copy from the source's default store. The models must be bound to the source.

    The database may have no mark, so this looks where its files are.

    Raises:
        CannotImport: they are in neither store, or some are missing and the database has marked a third one.
    """
    present = absent = 0
    sample = deque[str](maxlen=SAMPLE_FILES)
    for path, *_ in _recorded_files():
        if os.path.exists(f"{folder}/{path}"):
            present += 1
        else:
            absent += 1
            sample.append(path)
    if absent:
        _check_mark(folder, target)
    if any(_exists(target, path) for path in sample):
        # The source already used the target's store. What it left in the folder may be outdated, or deleted since.
        return FilePlan(folder, list(_left_behind(folder, target)))
    if absent and not present:
        raise CannotImport(
            f"The installation's files, such as {sample[0]}, are neither in {folder} nor in the new store. "
            f"Set PARSEGATE_RESULTS_URL to the store that has them, or copy its {FILES}/ into the new one first."
        )
    if target.folder is not None and is_same_path(folder / FILES, target.folder / FILES):
        return FilePlan(folder, (), absent)
    return FilePlan(folder, None, absent)


def copy_files(plan: FilePlan, target: Store, advance: Callable[[int], None]) -> None:
    """Copy the files durably, and report each one. A repeat skips those that the target has with the same content."""
    cancelled = Event()

    def copy(path: str) -> None:
        with_retries(target, partial(_copy_file, plan.folder, target, path), cancelled)

    with ThreadPoolExecutor(THREADS) as pool:
        try:
            for batch in batched(plan.paths(), BATCH_FILES, strict=False):
                for _ in pool.map(copy, batch):
                    advance(1)
        finally:
            # After an error or Ctrl-C, the pool would wait for the other threads' retries.
            cancelled.set()


def is_same_path(one: Path, other: Path) -> bool:
    """Whether two paths lead to one existing file or folder, also through links and mounts."""
    try:
        return one.samefile(other)
    except OSError:
        return False


def _check_mark(folder: Path, target: Store) -> None:
    """The import would otherwise make an outdated store the installation's, and the true one would be refused."""
    mark = read_mark()
    if mark is None or os.path.exists(folder / mark.path) or _exists(target, mark.path):
        return
    raise CannotImport(
        f"The installation's store was last seen in {mark.location}, and is neither {folder} nor the new store. "
        f"Set PARSEGATE_RESULTS_URL to it, or copy its {FILES}/ into the new one first. "
        "Only if it is lost for good, first run 'parsegate db accept-store' on the old installation."
    )


def _copy_file(folder: Path, target: Store, path: str) -> None:
    original = folder / path
    if _has_equal_copy(target, path, original):
        return
    staged = f"{STAGING}/{uuid4().hex}.part"
    with original.open("rb") as file, target.writing(staged, allow_empty=True) as writer:
        while chunk := file.read(CHUNK_BYTES):
            writer.write(chunk)
    target.move(staged, path)


def _has_equal_copy(target: Store, path: str, original: Path) -> bool:
    """Whether the target's file can be read, and has the original's content.

    An object is downloaded, because its ETag is not a hash of the content in every store, or with every encryption.
    """
    try:
        with target.open(path) as copy, original.open("rb") as file:
            copied: bytes = file_digest(copy, "sha256").digest()  # type: ignore[call-overload]
            return copied == file_digest(file, "sha256").digest()
    except NotFound, StoreUnavailable:
        return False


def _exists(target: Store, path: str) -> bool:
    return with_retries(target, partial(target.exists, path))


def _recorded_files() -> Iterator[Sequence[str]]:
    """Yield the paths of each upload, result and document. The first must exist; a result may lack the others."""
    is_kept = Document.deleted_at.is_null()
    has_result = (Job.state == JobState.COMPLETED) | (Job.partial_bytes > 0)
    yield from UploadFile.select(UploadFile.path).tuples().iterator()
    for job in Job.select(Job.parsed_path, Job.parts).join(Document).where(is_kept, has_result).iterator():
        if paths := files_of(job):
            yield paths
    documents = Document.select(Document.raw_path).where(is_kept, Document.raw_sha256.is_null(False))
    yield from documents.order_by(Document.created_at).tuples().iterator()


def _left_behind(folder: Path, target: Store) -> Iterator[str]:
    for paths in _recorded_files():
        for path in paths:
            if os.path.exists(f"{folder}/{path}") and not _exists(target, path):
                yield path


def _walk(folder: Path) -> Iterator[str]:
    def fail(error: OSError) -> NoReturn:
        raise error

    for top in (folder / FILES, folder / STAGING):
        if is_missing(top):
            continue
        for parent, _, names in os.walk(top, onerror=fail, followlinks=True):
            prefix = os.path.relpath(parent, folder)
            for name in names:
                if os.path.isfile(f"{parent}/{name}"):
                    yield f"{prefix}/{name}"
