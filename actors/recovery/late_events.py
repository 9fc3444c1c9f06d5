"""Records signed events that are late or match nothing. They change no job."""

from actors.context import Context, log
from domain.job.polling import was_sent
from domain.job.states import FINAL, AttemptState
from domain.wire.messages import Event003Message, EventMessage
from domain.wire.signatures import EVENT_ROUTE
from models.admin.rejected_webhooks import Rejection, record_rejections
from models.jobs.snapshot import Snapshot
from models.ratelimit import call_log


def record_unknown_job(context: Context, event: EventMessage) -> None:
    """Record an event about a job that the database does not have."""
    log.warning("event for an unknown job", job_id=str(event.job_id), event_id=event.event_id)
    record_rejected_event(context, event, "unknown_job")


def record_if_unexpected(context: Context, snapshot: Snapshot, event: EventMessage) -> None:
    """Record an event for a job that awaits none: it is late, or names a provider job that this job never created."""
    if _awaits_event(snapshot):
        return
    if was_sent(snapshot, event.provider_job_id):
        record_late_event(context, event, event.event_type)
    elif event.provider_job_id is not None:
        record_rejected_event(context, event, "no_such_parse")


def _awaits_event(snapshot: Snapshot) -> bool:
    if snapshot.attempt is None:
        return False
    # An ended job's create call may have been in flight, so an event about its open attempt may be genuine.
    return snapshot.attempt.state != AttemptState.OPEN or snapshot.job.state in FINAL


def record_late_event(context: Context, event: EventMessage | Event003Message, event_type: str | None) -> None:
    """Add a duplicate or late event to its job's timeline."""
    if event.body_sha256 is not None:
        call_log.record_late_webhook(event.job_id, event_type or "an event", event.body_sha256, context.clock())


def record_rejected_event(context: Context, event: EventMessage | Event003Message, reason: str) -> None:
    """Record an event's ids and the hash of its body, but none of its free text. `reason` is a stable code."""
    route = "003" if isinstance(event, Event003Message) else EVENT_ROUTE
    now = context.clock()
    payload = event.model_dump(mode="json", exclude_none=True, exclude={"body_sha256", "error"})
    record_rejections(
        [Rejection(now, route, reason, str(event.job_id), payload=payload, body_sha256=event.body_sha256)]
    )
