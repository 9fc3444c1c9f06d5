"""Deletes partial results: the pages of a job that has not completed, in a folder of their own for each document."""

from collections.abc import Sequence
from contextlib import suppress
from uuid import UUID

from domain.errors import StoreUnavailable
from domain.job.states import FINAL
from domain.job.submission import partial_folder, result_paths
from domain.result.parts import decode_parts
from models.db.database import reading, writing
from models.jobs.corrections import of_same_submission
from models.storage.store import Store
from models.tables import Document, Job


def files_of(job: Job) -> list[str]:
    """The paths of the files that hold a job's result."""
    markdown_paths = [part.path for part in decode_parts(job.parts)]
    if not markdown_paths and job.parsed_path is not None:
        markdown_paths = [job.parsed_path]
    return [path for markdown_path in markdown_paths for path in result_paths(markdown_path)]


def delete_replaced(store: Store, before: Job, after: Job) -> None:
    """Delete the parts that a job no longer needs, once the transaction that stored a new one has committed."""
    if before.partial_bytes:
        kept = set(files_of(after))
        _delete(store, [path for path in files_of(before) if path not in kept])


def _delete(store: Store, paths: Sequence[str]) -> None:
    with suppress(StoreUnavailable):  # The files then go when their document is deleted.
        for path in paths:
            store.delete(path)


def delete_superseded(store: Store, job: Job) -> None:
    """Delete the partial results of the jobs that a completed job replaces."""
    is_earlier = of_same_submission(job), Job.created_at < job.created_at, Job.state.in_(list(FINAL))
    with reading():
        earlier = list(Job.select().where(*is_earlier, Job.partial_bytes > 0))
    for other in earlier:
        _delete(store, files_of(other))
        with writing():
            Job.update(partial_bytes=0).where(Job.job_id == other.job_id).execute()


def referenced_paths(document_id: UUID) -> Sequence[str]:
    """The files of the partial results that a document's jobs have, or had when the document was deleted."""
    query = Job.select(Job.parsed_path, Job.parts).where(
        Job.document == document_id, Job.parsed_path.contains("/parts/")
    )
    with reading():
        return [path for job in query for path in files_of(job)]


def delete_all(store: Store, document: Document) -> None:
    """Delete every partial result of a document, including those of interrupted writes."""
    for path in referenced_paths(document.document_id):  # Listing the folder may not be permitted.
        store.delete(path)
    store.delete_folder(partial_folder(document.user_id, document.document_id))
