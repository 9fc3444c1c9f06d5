"""Moves a trial's files out of the store, so that live documents can have the same paths."""

from collections.abc import Iterator
from contextlib import suppress

from domain.config.trial_locations import trial_store_url
from domain.errors import NotFound
from domain.job.submission import archive_path, pages_path, parsed_path
from models.db.database import reading
from models.storage.partial_results import files_of
from models.storage.store import CHUNK_BYTES, Store
from models.tables import Document, Job, UploadFile


def move_files_aside(live: Store) -> None:
    """Move the files that the open database knows to the trial's store. It can be repeated after a crash.

    Other files stay, because an upload service may keep its own in the store.
    """
    trial = Store(trial_store_url(live.url))
    with reading():
        documents = list(Document.select())
        partial_results = list(Job.select(Job.parsed_path, Job.parts).where(Job.parsed_path.contains("/parts/")))
        uploads = list(UploadFile.select(UploadFile.path))
    paths = [upload.path for upload in uploads]
    for job in partial_results:
        paths += files_of(job)
    for document in documents:
        if _is_own_source(document):
            # The same submission may come again for live work, and needs its source.
            _copy(live, trial, document.raw_path)
        else:
            paths.append(document.raw_path)
        paths += _result_paths(document)
    for path in paths:
        if _copy(live, trial, path):
            live.delete(path)


def _is_own_source(document: Document) -> bool:
    return document.source is not None and document.source.endswith(document.raw_path)


def _result_paths(document: Document) -> Iterator[str]:
    for path_of in (parsed_path, pages_path, archive_path):
        yield path_of(document.user_id, document.document_id)


def _copy(source: Store, target: Store, path: str) -> bool:
    """Copy a file durably. Return False if it does not exist."""
    with suppress(NotFound), source.open(path) as file, target.writing(path, allow_empty=True) as writer:
        while chunk := file.read(CHUNK_BYTES):
            writer.write(chunk)
        return True
    return False
