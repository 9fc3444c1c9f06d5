"""Compares the list of sent files with the uploads that the provider received."""

from collections.abc import Iterable, Iterator
from typing import Final
from uuid import UUID

from models.jobs.sent_files import ProviderCopy, SentFilter, list_sent
from models.tables import Attempt, Job
from tests.simulation.people import People
from tests.simulation.provider import Provider

MAX_LISTED: Final = 10_000
"""More jobs than any history has."""


def unlisted_uploads(provider: Provider, file_ids: Iterable[str]) -> Iterator[str]:
    """Each file that arrived is listed under its job, with the hash of the bytes that arrived."""
    listed = {row.job_id: row for row in list_sent(SentFilter(), MAX_LISTED)}
    for file_id in file_ids:
        job_id = _uploader_of(provider, file_id)
        if job_id not in listed:
            yield f"job {job_id} uploaded {file_id}, and is not listed as sent"
        elif listed[job_id].sha256 != provider.hashes[file_id]:
            yield f"job {job_id} uploaded {file_id}, and is listed with another hash"


def misreported_deletions(provider: Provider, people: People) -> Iterator[str]:
    """A deleted document is listed without its name, and its copy counts as deleted only if it is gone."""
    kept = {_uploader_of(provider, file_id) for file_id in provider.files}
    for row in list_sent(SentFilter(), MAX_LISTED):
        if row.provider_copy is ProviderCopy.DELETED and row.job_id in kept:
            yield f"the file of job {row.job_id} is listed as deleted, and is still at the provider"
        if row.filename is not None and Job.get_by_id(row.job_id).document_id in people.deleted:
            yield f"the deleted file of job {row.job_id} is listed with its name"


def _uploader_of(provider: Provider, file_id: str) -> UUID:
    job_id: UUID = Attempt.get_by_id(UUID(provider.external[file_id])).job_id
    return job_id
