"""Says whether a job's file was uploaded to the provider, with the facts that `parsegate sent` shows."""

from collections.abc import Mapping, Sequence
from typing import Final
from uuid import UUID

from domain.reach import Reach
from gateway.dashboard.money import Formatter
from models.jobs.sent_files import ProviderCopy, SentRow, find_uploads

_COPIES: Final[Mapping[ProviderCopy, str]] = {
    ProviderCopy.DELETING: "Its copy there has yet to be deleted.",
    ProviderCopy.DELETED: "Its copy there was deleted.",
    ProviderCopy.UNCONFIRMED: "The deletion of its copy there is not confirmed.",
}


def describe_uploads(job_ids: Sequence[UUID], reach: Reach, formatter: Formatter) -> dict[UUID, str]:
    """Say when each job's file was sent, and what became of it. Jobs whose file was not sent are left out."""
    return {job_id: _describe(job_id, upload, formatter) for job_id, upload in find_uploads(job_ids, reach).items()}


def _describe(job_id: UUID, upload: SentRow, formatter: Formatter) -> str:
    at = formatter.time(upload.sent_at)
    if upload.job_id == job_id:
        action = "Sent" if upload.confirmed else "Began to send it"
    else:
        sender = "A deleted job" if upload.filename is None else "Another job"
        verb = "sent" if upload.confirmed else "began to send"
        action = f"{sender} {verb} the same file"
    sentences = [f"{action} to LlamaParse at {at}."]
    if not upload.confirmed:
        sentences.append("It may not have arrived.")
    if upload.provider_copy in _COPIES:
        sentences.append(_COPIES[upload.provider_copy])
    return " ".join(sentences)
