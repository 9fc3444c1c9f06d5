"""Cancelling a job on a user's request."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from domain.errors import RequestConflict
from domain.job.events import Cancelled
from domain.job.states import JobState
from models.lifecycle import Environment, apply
from models.tables import Job


def cancel_job(job_id: UUID, *, initiator: str, now: datetime, instance: str, exchange: bool) -> Job:
    """Cancel a job, unless it is cancelled already. Raises `NotFound`, or `RequestConflict` if it has ended otherwise.

    An attempt that may have been sent keeps its reservation until a worker has stopped it at the provider and settled
    its cost. For `instance` and `exchange`, see `Environment`.
    """
    job = apply(job_id, Cancelled(initiator=initiator), Environment(now, instance, exchange)).snapshot.job
    if job.state != JobState.CANCELLED:
        raise RequestConflict(
            f"The job has already ended ({job.state}) and cannot be cancelled.", reason="job_has_ended"
        )
    return job
