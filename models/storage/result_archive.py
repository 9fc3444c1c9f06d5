"""Opens the archive of a job's result. `archive_format` describes the file."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from domain.job.submission import result_paths
from models.storage.archive_format import ArchiveWriter, ResultArchive, open_archive_at, write_archive
from models.storage.joined_archive import JoinedArchive
from models.storage.store import Store
from models.storage.stored_parts import open_joined
from models.tables import Job

__all__ = ["ArchiveWriter", "ResultArchive", "open_archive", "open_archive_at", "write_archive"]


@contextmanager
def open_archive(store: Store, job: Job) -> Iterator[ResultArchive | None]:
    """A job's archive; None for a result that has only pages, such as one stored by release 0.1.

    Raises:
        ResultLost: the archive is missing or damaged.
        StoreUnavailable: the store can't be read now.
    """
    if job.archive_bytes is None:
        yield None
        return
    if job.parts is not None:
        with ExitStack() as stack:
            sides, _ = open_joined(stack, store, job)
            yield JoinedArchive(sides, job.job_id)
        return
    with open_archive_at(store, result_paths(str(job.parsed_path)).archive, job.job_id) as archive:
        yield archive
