"""Records the callers that wait for a job which an earlier request created."""

from datetime import datetime
from uuid import UUID

from domain.job.callers import Caller
from domain.job.events import Joined
from domain.job.states import FINAL
from models.lifecycle import Environment, apply
from models.tables import Job


def record_repeat(job: Job, caller: Caller, now: datetime, correlation_id: UUID | None = None) -> None:
    """Record that a repeated request waits for a job too. `correlation_id` is the one that its sender chose, if any.

    A request that tells nothing new, such as one that was resent or delivered twice, writes nothing.
    """
    if job.state in FINAL:
        return
    is_known_caller = caller in (job.requested_by, job.joined_by)
    has_own_id = correlation_id not in (None, job.correlation_id)
    if has_own_id or not is_known_caller:
        apply(job.job_id, Joined(caller=caller, correlation_id=correlation_id), Environment(now))
