"""Jobs that a signed event has named, and that no attempt is known to have made.

The provider tells only once. Where the answer to the paid call was lost and the list lags, that is all there is: so the
id is kept by whoever is the last to hold the event, be that its actor or not. `actors.recovery.webhook_hints` asks for it.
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
    """Keep the job that an event names with the latest attempt that may have made it, also one that was given up.

    Args:
        known: all attempts of the job that the event is signed for, in their order.

    Raises:
        StoreUnavailable: the database is away.
    """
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
    """Commit what must be left of an event whose message may be lost: what it names, and that its job is looked at.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        wake(job_id, due_at)
        record_hint(for_job(job_id), provider_job_id)
