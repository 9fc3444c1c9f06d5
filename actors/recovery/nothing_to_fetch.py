"""The cases in which a message to ingest a result leads to no request to the provider."""

from actors.admission.reservations import plan_again
from actors.context import Context
from domain.job.polling import was_stored
from domain.job.states import FINAL, JobState
from domain.wire.messages import EventMessage
from models.jobs.snapshot import Snapshot
from models.tables import Attempt


def resume_if_interrupted(context: Context, snapshot: Snapshot) -> None:
    """Continue a job whose worker stopped after it took a paid result, or after it stored the last range.

    The job's attempt must be a cached one, or there must be none.
    """
    if snapshot.attempt is not None:
        plan_again(context, snapshot, snapshot.attempt.attempt_id)
    elif snapshot.job.state == JobState.INGESTING:
        plan_again(context, snapshot)  # Only an earlier release leaves a job like this.


def is_about_earlier_range(snapshot: Snapshot, attempt: Attempt, event: EventMessage) -> bool:
    """Whether an event names the provider job of a range that is already stored."""
    return event.provider_job_id != attempt.provider_job_id and was_stored(snapshot, event.provider_job_id)


def search_if_cancelled(context: Context, snapshot: Snapshot) -> None:
    """If the job was cancelled during its create call, find the provider job, if any, and cancel it."""
    if snapshot.job.state in FINAL:
        context.enqueue("search_in_doubt", job_id=snapshot.job.job_id)
