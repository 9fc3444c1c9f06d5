"""Reads a completed job's result from the store. A damaged file counts as lost."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from typing import Any
from uuid import UUID

from domain.errors import FileArchived, NotFound, ResultLost
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.stored import pages_of
from models.storage.result_archive import open_archive
from models.storage.store import Store
from models.tables import Job


def read_markdown(store: Store, job: Job) -> bytes:
    """Read the result's Markdown as UTF-8. Raises `ResultLost` if it is missing or damaged."""
    with _as_result_lost(job.job_id):
        content = store.read(str(job.parsed_path))
        _verify_checksum(job, content)
        return content


def read_pages(store: Store, job: Job) -> dict[str, Any]:
    """Read the result's pages as `encode_pages` wrote them. Raises `ResultLost` if they are missing or damaged."""
    with _as_result_lost(job.job_id):
        stored: dict[str, Any] = json.loads(store.read(result_paths(str(job.parsed_path)).pages))
        parsed = pages_of(stored)
        if job.parsed_pages is not None:  # the checksum of an unpaged result is that of the original text
            _verify_checksum(job, parsed.markdown.encode())
        return stored


def read_reasons(store: Store, job: Job) -> dict[int, str]:
    """Why each page that a partial result still lacks goes to the provider, if routing recorded that."""
    return {int(number): reason for number, reason in read_pages(store, job).get("reasons", {}).items()}


def is_intact(store: Store, job: Job) -> bool:
    """Whether the Markdown, the pages and the archive can all be read."""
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
    # `jobs redo` replaces a local result just before the new job is marked as completed.
    if job.provenance != Provenance.MOCK and sha256(markdown).hexdigest() != job.parsed_sha256:
        raise ValueError("The stored result does not match its checksum.")


@contextmanager
def _as_result_lost(job_id: UUID) -> Iterator[None]:
    try:
        yield
    except FileArchived as error:
        raise ResultLost(str(error), job_id=job_id, reason=error.reason) from None
    except (NotFound, ValueError):
        raise ResultLost(
            f"The stored result of job {job_id} is missing or damaged. "
            "The provider may still have it; repeat the request in a minute.",
            job_id=job_id,
        ) from None
