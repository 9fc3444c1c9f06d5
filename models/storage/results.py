"""Reading a completed job's result from the store. A file that is damaged counts as lost."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from typing import Any
from uuid import UUID

from domain.errors import NotFound, ResultLost
from domain.job.results import pages_of
from domain.job.states import Provenance
from domain.job.submission import pages_path
from models.storage.result_archive import open_archive
from models.storage.store import Store
from models.tables import Job


def read_markdown(store: Store, job: Job) -> bytes:
    """The whole text, in UTF-8.

    Raises:
        ResultLost: the store has it no more, or not with its checksum.
        StoreUnavailable: it can't be read now.
    """
    with _as_result_lost(job.job_id):
        content = store.read(str(job.parsed_path))
        _verify_checksum(job, content)
        return content


def read_pages(store: Store, job: Job) -> dict[str, Any]:
    """The result page by page, as `domain.job.results.encode_pages` wrote it.

    Raises:
        ResultLost: the store has it no more, or its pages' Markdown has not its checksum.
        StoreUnavailable: it can't be read now.
    """
    with _as_result_lost(job.job_id):
        stored: dict[str, Any] = json.loads(store.read(pages_path(job.document.user_id, job.document_id)))
        parsed = pages_of(stored)
        if job.parsed_pages is not None:  # what came in one piece has the checksum of that piece
            _verify_checksum(job, parsed.markdown.encode())
        return stored


def is_intact(store: Store, job: Job) -> bool:
    """True if the Markdown, the pages and the archive can all be read.

    Raises:
        StoreUnavailable: nobody can say now.
    """
    try:
        read_markdown(store, job)
        read_pages(store, job)
        with open_archive(store, job) as archive:
            if archive is not None:
                archive.verify()
    except ResultLost:
        return False
    return True


def _verify_checksum(job: Job, markdown: bytes) -> None:
    # `jobs redo` replaces what the local parser made, and a moment before its own job says so.
    if job.provenance != Provenance.MOCK and sha256(markdown).hexdigest() != job.parsed_sha256:
        raise ValueError("The stored result does not match its checksum.")


@contextmanager
def _as_result_lost(job_id: UUID) -> Iterator[None]:
    try:
        yield
    except (NotFound, ValueError):
        raise ResultLost(
            f"The stored result of job {job_id} is missing or damaged. "
            "The provider may still have it; repeat the request in a minute.",
            job_id=job_id,
        ) from None
