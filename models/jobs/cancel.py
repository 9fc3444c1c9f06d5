"""Cancelling a job on a user's request."""

from datetime import datetime
from uuid import UUID

from domain.errors import RequestConflict
from domain.job.events import Cancelled
from domain.job.states import FINAL, JobState
from models.lifecycle import Environment, apply
from models.tables import Job


def cancel_job(
    job_id: UUID, *, initiator: str, now: datetime, instance: str, exchange: bool, only_if_unsent: bool = False
) -> Job:
    """Cancel a job, unless it is cancelled already. Raises `NotFound`, or `RequestConflict` if it has ended otherwise.

    An attempt that may have been sent keeps its reservation until a worker has stopped it at the provider and settled
    its cost. With `only_if_unsent`, that raises `RequestConflict` instead.
    For `instance` and `exchange`, see `Environment`.
    """
    event = Cancelled(initiator=initiator, only_if_unsent=only_if_unsent)
    job = apply(job_id, event, Environment(now, instance, exchange)).snapshot.job
    if job.state not in FINAL:
        raise RequestConflict(f"The job has already started ({job.state}), so it goes on.", reason="job_was_sent")
    if job.state != JobState.CANCELLED:
        raise RequestConflict(
            f"The job has already ended ({job.state}) and cannot be cancelled.", reason="job_has_ended"
        )
    return job
