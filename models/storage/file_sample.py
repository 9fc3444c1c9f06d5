"""Judges from a sample whether a store holds the files that the database records."""

from dataclasses import dataclass
from typing import Any, Final

from domain.job.states import JobState
from models.db.database import reading
from models.storage.mark import describe_store
from models.storage.store import Store
from models.tables import Document, Job, UploadFile

SAMPLE_FILES: Final = 15
"""Each takes one request to an object store, while a process starts."""


@dataclass(frozen=True)
class FileSample:
    """The paths that were looked for, the newest first, and those that the store lacks."""

    paths: list[str]
    missing: list[str]

    @property
    def is_held(self) -> bool:
        """True if the store has the newest file and most of the sample, or if nothing is stored at all."""
        if not self.paths:
            return True
        has_newest = self.paths[0] not in self.missing
        has_most = 2 * len(self.missing) < len(self.paths)
        return has_newest and has_most

    def describe_doubt(self, store: Store) -> str:
        """The warning for a sample that is not held."""
        return (
            f"The store {describe_store(store)} may not belong to this database: it lacks {len(self.missing)} of "
            f"{len(self.paths)} files that were looked for, such as {self.missing[0]}."
        )


def sample_files(store: Store) -> FileSample:
    """Look for results in a store. Uploads count only while there are none, because upload services remove them."""
    documents = Document.select(Document.raw_path).where(
        Document.deleted_at.is_null(), Document.raw_sha256.is_null(False)
    )
    with reading():
        paths = (
            _choose(_results(), Job.finished_at, Job.job_id)
            or _choose(documents, Document.created_at, Document.document_id)
            or _choose(UploadFile.select(UploadFile.path), UploadFile.created_at, UploadFile.file_id)
        )
    return FileSample(paths, [path for path in paths if not store.exists(path)])


def count_results() -> int:
    """The number of undeleted documents that have a result."""
    with reading():
        return int(_results().distinct().count())


def _results() -> Any:
    is_kept = Job.finished_at.is_null(False) & Job.erased_at.is_null()  # The condition of the index `job_kept`.
    return Job.select(Job.parsed_path).where(is_kept, Job.state == JobState.COMPLETED, Job.parsed_path.is_null(False))


def _choose(query: Any, time_column: Any, id_column: Any) -> list[str]:
    """Return a query's newest path, and then others of any age. Ids are random, so their order gives a sample."""
    newest = query.order_by(time_column.desc()).limit(1)
    others = query.order_by(id_column).limit(SAMPLE_FILES - 1)
    paths = [path for (path,) in (*newest.tuples(), *others.tuples())]
    return list(dict.fromkeys(paths))
