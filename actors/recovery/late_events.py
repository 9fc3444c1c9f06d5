"""Records signed events that are late or match nothing. They change no job."""

from __future__ import annotations

from actors.context import Context
from domain.job.polling import was_sent
from domain.wire.messages import Event003Message, EventMessage
from domain.wire.signatures import EVENT_ROUTE
from models.admin.rejected_webhooks import Rejection, record_rejections
from models.jobs.snapshot import Snapshot
from models.ratelimit import call_log


def record_ignored_event(context: Context, snapshot: Snapshot, event: EventMessage) -> None:
    """Record an event that is late or names a provider job that this job never created."""
    if was_sent(snapshot, event.provider_job_id):
        record_late_event(context, event, event.event_type)
    elif event.provider_job_id is not None:
        record_rejected_event(context, event, "no_such_parse")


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
