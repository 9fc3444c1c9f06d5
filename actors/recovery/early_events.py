"""Handles a webhook that names a provider job before the response to its create call has been recorded."""

from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job
from actors.recovery.late_events import record_rejected_event
from actors.transitions import apply
from domain.job import events
from domain.job.polling import was_sent
from domain.job.states import AttemptState
from domain.wire.messages import MAX_EVENT_FIELD_CHARS, EventMessage
from llamaparse.provider import ProviderJob
from models.jobs.snapshot import Snapshot
from models.tables import Attempt


def remember_hint(context: Context, snapshot: Snapshot, event: EventMessage) -> Snapshot:
    """Record the provider job that an event names, if no attempt knows it yet.

    Call this before any provider call. The rate limiter may postpone that, and the scheduler's later message does not
    name the provider job.
    """
    if event.provider_job_id is None or was_sent(snapshot, event.provider_job_id):
        return snapshot
    return apply(context, snapshot, events.Hinted(provider_job_id=event.provider_job_id)).snapshot


def bind_if_early(
    context: Context, snapshot: Snapshot, attempt: Attempt, provider_job: ProviderJob, event: EventMessage
) -> Snapshot | None:
    """Bind an attempt to the provider job that an event named, unless it is bound already. None if it cannot be."""
    if attempt.state == AttemptState.SENT:
        return snapshot
    job_id = snapshot.job.job_id
    attempt_id = attempt.attempt_id
    # A signed event may name any provider job. Only that job's tags bind it to an attempt.
    if not provider_job.tags.match(context.instance, attempt_id):
        log.error("provider job does not belong to this attempt", job_id=str(job_id), provider_job_id=provider_job.id)
        bounded = event.model_copy(update={"provider_job_id": provider_job.id[:MAX_EVENT_FIELD_CHARS]})
        record_rejected_event(context, bounded, "not_this_attempts_job")
        return None
    snapshot = bind_provider_job(context, snapshot, attempt_id, provider_job).snapshot
    attempt = snapshot.get(attempt_id)
    is_bound = attempt.state == AttemptState.SENT and attempt.provider_job_id == provider_job.id
    return snapshot if is_bound else None
