"""Store provider job ids that are known only from a webhook.

The provider sends each webhook once. If the create response was lost and the job list lags, the webhook is the only
evidence, so the last holder of its message must store the id.
"""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from domain.job.events import Hinted
from models.db.database import transaction
from models.jobs.schedule import wake
from models.jobs.snapshot import find_snapshot
from models.lifecycle import Environment, apply


def persist_event(job_id: UUID, provider_job_id: str | None, due_at: datetime) -> None:
    """Store a webhook's hint and make its job due, so that losing the message loses nothing."""
    with transaction():
        wake(job_id, due_at)
        if (snapshot := find_snapshot(job_id)) is not None:
            apply(snapshot, Hinted(provider_job_id), Environment(due_at))
