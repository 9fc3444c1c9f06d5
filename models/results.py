"""Reading a completed job's result from the store. A file that is damaged counts as lost."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from typing import Any
from uuid import UUID

from domain.errors import NotFound, ResultLost
from domain.job_state import Provenance
from domain.orders import pages_path
from models.store import Store
from models.tables import Job


def read_markdown(store: Store, job: Job) -> bytes:
    """The whole text, in UTF-8.

    Raises:
        ResultLost: the store has it no more, or not with its checksum.
        StoreUnavailable: it can't be read now.
    """
    with _kept(job.job_id):
        content = store.read(str(job.parsed_path))
        # `jobs redo` may have replaced what the local parser made since the job was read.
        if job.provenance != Provenance.MOCK and sha256(content).hexdigest() != job.parsed_sha256:
            raise ValueError("it is not what was stored")
        return content


def read_pages(store: Store, job: Job) -> dict[str, Any]:
    """The result page by page, as `domain.results.encode_pages` wrote it.

    Raises:
        ResultLost: the store has it no more, or it is no JSON.
        StoreUnavailable: it can't be read now.
    """
    with _kept(job.job_id):
        return dict(json.loads(store.read(pages_path(job.document.user_id, job.document_id))))


def is_whole(store: Store, job: Job) -> bool:
    """True if both can be read.

    Raises:
        StoreUnavailable: nobody can say now.
    """
    try:
        read_markdown(store, job)
        read_pages(store, job)
    except ResultLost:
        return False
    return True


@contextmanager
def _kept(job_id: UUID) -> Iterator[None]:
    try:
        yield
    except (NotFound, ValueError):
        raise ResultLost(
            f"the result of job {job_id} is lost: ask again in a minute, the provider may still have it", job_id=job_id
        ) from None
