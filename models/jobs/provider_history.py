"""Looks up what this installation has sent to the provider."""

from collections.abc import Sequence
from datetime import timedelta

from domain.job.states import AttemptState, Provenance
from models.db.database import reading
from models.tables import Attempt, Document, Job


def sent_with_same_bytes(attempt: Attempt, sha256: str | None, within: timedelta) -> Sequence[Attempt]:
    """The other attempts that sent a file to the same provider at most `within` earlier, with jobs and documents."""
    if attempt.submitted_at is None:
        return []
    query = (
        Attempt.select(Attempt, Job, Document)
        .join(Job)
        .join(Document)
        .where(
            Attempt.submitted_at.between(attempt.submitted_at - within, attempt.submitted_at),
            Attempt.attempt_id != attempt.attempt_id,
            Attempt.base_url == attempt.base_url,
            Attempt.state.not_in([AttemptState.OPEN, AttemptState.NEVER_MADE]),
            Attempt.provenance == Provenance.REAL,
            Document.raw_sha256 == sha256,
            # The job's earlier ranges are other pages.
            (Attempt.job != attempt.job_id) | Attempt.parsed_pages.is_null(),
        )
    )
    with reading():
        return list(query)


def is_job_at(provider_job_id: str, base_url: str) -> bool:
    """True if an attempt got this provider job from the provider at `base_url`."""
    query = Attempt.select().where(Attempt.provider_job_id == provider_job_id, Attempt.base_url == base_url)
    with reading():
        return bool(query.exists())
