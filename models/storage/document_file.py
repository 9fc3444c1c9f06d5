"""Opens the file that a job is to count, parse or upload."""

from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import file_digest
from typing import BinaryIO

from domain.errors import NotFound
from models.jobs.corrections import superseded_hashes
from models.storage.store import Store
from models.tables import Job


@contextmanager
def open_document(store: Store, job: Job) -> Iterator[BinaryIO]:
    """Open a job's file. Raises `NotFound` if it is missing, or if it is the one that a correction replaced.

    A restore of the store can bring that one back. Its result would then be reused for the corrected file's content.
    """
    superseded = superseded_hashes(job)
    with store.open(job.document.raw_path) as content:
        if superseded and _hash_of(content) in superseded:
            raise NotFound("The file store has only the file from before the correction.")
        yield content


def _hash_of(content: BinaryIO) -> str:
    digest: str = file_digest(content, "sha256").hexdigest()  # type: ignore[call-overload]
    content.seek(0)
    return digest
