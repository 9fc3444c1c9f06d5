"""Deletes partial results: the pages of a job that has not completed, in a folder of their own for each document."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from uuid import UUID

from domain.errors import StoreUnavailable
from domain.job.states import FINAL
from domain.job.submission import partial_folder, result_paths
from models.db.database import reading, writing
from models.jobs.corrections import of_same_submission
from models.storage.store import Store
from models.tables import Document, Job


def delete_files(store: Store, markdown_path: str) -> None:
    """Delete a partial result that a later one contains. If that fails, it goes when its document is deleted."""
    with suppress(StoreUnavailable):
        for path in result_paths(markdown_path):
            store.delete(path)


def delete_superseded(store: Store, job: Job) -> None:
    """Delete the partial results of the jobs that a completed job replaces."""
    is_earlier = of_same_submission(job), Job.created_at < job.created_at, Job.state.in_(list(FINAL))
    with reading():
        earlier = list(Job.select().where(*is_earlier, Job.partial_bytes > 0))
    for other in earlier:
        delete_files(store, str(other.parsed_path))
        with writing():
            Job.update(partial_bytes=0).where(Job.job_id == other.job_id).execute()


def referenced_paths(document_id: UUID) -> Sequence[str]:
    """The files of the partial results that a document's jobs have, or had when the document was deleted."""
    query = Job.select(Job.parsed_path).where(Job.document == document_id, Job.parsed_path.contains("/parts/"))
    with reading():
        return [path for job in query for path in result_paths(str(job.parsed_path))]


def delete_all(store: Store, document: Document) -> None:
    """Delete every partial result of a document, including those of interrupted writes."""
    for path in referenced_paths(document.document_id):  # Listing the folder may not be permitted.
        store.delete(path)
    store.delete_folder(partial_folder(document.user_id, document.document_id))
