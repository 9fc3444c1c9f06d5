"""Store provider job ids that are known only from a webhook.

The provider sends each webhook once. If the create response was lost and the job list lags, the webhook is the only
evidence, so the last holder of its message must store the id.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from uuid import UUID

from models.db.database import transaction
from models.jobs.attempts import for_job
from models.jobs.schedule import wake
from models.tables import Attempt


def record_hint(job_attempts: Sequence[Attempt], provider_job_id: str | None) -> None:
    """Store the id on the job's latest unanswered attempt, even an abandoned one. `job_attempts` is oldest first."""
    if not provider_job_id or not provider_job_id.isprintable():
        return
    if any(provider_job_id in (attempt.provider_job_id, attempt.told_of) for attempt in job_attempts):
        return
    unanswered = [
        attempt for attempt in job_attempts if attempt.submitted_at is not None and attempt.provider_job_id is None
    ]
    if unanswered:
        with transaction():
            Attempt.update(told_of=provider_job_id).where(Attempt.attempt_id == unanswered[-1].attempt_id).execute()


def persist_event(job_id: UUID, provider_job_id: str | None, due_at: datetime) -> None:
    """Store a webhook's hint and make its job due, so that losing the message loses nothing."""
    with transaction():
        wake(job_id, due_at)
        record_hint(for_job(job_id), provider_job_id)
