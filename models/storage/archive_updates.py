"""Replaces the archive and warnings of a stored result, complete or partial, while its pages stay as they are."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime

from domain.job.columns import JobColumns
from domain.job.documents import StagedArchive
from domain.job.events import FilesRestored
from domain.job.states import JobState
from domain.job.submission import result_paths
from models.db.database import transaction
from models.jobs import records
from models.jobs.redo import job_with_result
from models.jobs.snapshot import locked
from models.lifecycle import Environment, apply
from models.storage.placement import placing
from models.storage.store import Store
from models.tables import Job, Result


def owns_result(job: Job) -> bool:
    """True if the files at a job's paths are its result: they were neither deleted nor replaced by a later job's."""
    if job.document.deleted_at is not None:
        return False
    if job.state == JobState.COMPLETED:
        return job_with_result(job) is job
    return bool(job.partial_bytes)


def replace_archive(store: Store, job: Job, archive: StagedArchive, now: datetime) -> bool:
    """Move a staged archive into place, or delete it and return False if `job`'s result has changed since."""
    target = result_paths(str(job.parsed_path)).archive
    growth = archive.size - (job.archive_bytes or 0)

    def is_wanted() -> bool:
        return _is_unchanged(job, records.get_job(job.job_id))

    try:
        with placing(store, job.document_id, {archive.path: target}, is_wanted), _lock_result(job) as is_unchanged:
            if is_unchanged:
                store.move(archive.path, target)
                columns: JobColumns = {
                    "archive_bytes": archive.size,
                    "warnings": list(archive.warnings),
                    "partial_bytes": job.partial_bytes + growth if job.partial_bytes else 0,
                }
                apply(job.job_id, FilesRestored(job_columns=columns), Environment(now))
                Result.update(stored_bytes=Result.stored_bytes + growth).where(Result.job == job.job_id).execute()
            return is_unchanged
    finally:
        store.discard(archive.path)


def replace_warnings(job: Job, warnings: Sequence[str]) -> bool:
    """Set a result's warnings. Return False if the result has changed since `job` was read."""
    with _lock_result(job) as is_unchanged:
        if is_unchanged:
            Job.update(warnings=list(warnings)).where(Job.job_id == job.job_id).execute()
        return is_unchanged


@contextmanager
def _lock_result(job: Job) -> Iterator[bool]:
    """Open a transaction in which no other process changes the result, and yield whether it is still `job`'s."""
    with transaction():
        records.lock_document(job.document_id)
        with locked(job.job_id) as current:
            yield _is_unchanged(job, current.job)


def _is_unchanged(job: Job, current: Job) -> bool:
    is_same = current.parsed_path == job.parsed_path and current.archive_bytes == job.archive_bytes
    return is_same and owns_result(current)
