"""The cases in which a message to ingest a result leads to no request to the provider."""

from __future__ import annotations

from actors.admission.reservations import plan_again
from actors.context import Context
from actors.recovery.late_events import record_late_event, record_rejected_event
from actors.results.parts import end_without_more_pages
from domain.job.polling import was_stored
from domain.job.states import FINAL, AttemptState, JobState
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
        end_without_more_pages(context, snapshot)


def choose_provider_job(context: Context, snapshot: Snapshot, attempt: Attempt, event: EventMessage) -> str | None:
    """Return the id of the provider job to fetch. None if there is none, and the event has been handled."""
    is_unsent = attempt.state == AttemptState.OPEN
    if _is_about_earlier_range(snapshot, attempt, event):
        if not is_unsent:
            record_late_event(context, event, event.event_type)
        return None
    provider_job_id = attempt.provider_job_id or event.provider_job_id
    if event.provider_job_id not in {None, provider_job_id}:
        record_rejected_event(context, event, "other_provider_job")
    if provider_job_id is None or is_unsent:
        _search_if_cancelled(context, snapshot)
        return None
    return provider_job_id


def _is_about_earlier_range(snapshot: Snapshot, attempt: Attempt, event: EventMessage) -> bool:
    return event.provider_job_id != attempt.provider_job_id and was_stored(snapshot, event.provider_job_id)


def _search_if_cancelled(context: Context, snapshot: Snapshot) -> None:
    """If the job was cancelled during its create call, find the provider job, if any, and cancel it."""
    if snapshot.job.state in FINAL:
        context.enqueue("search_in_doubt", job_id=snapshot.job.job_id)
