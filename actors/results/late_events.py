"""Records signed events that are late or match nothing. They change no job."""

from __future__ import annotations

from uuid import UUID

from actors.context import Context
from domain.wire.messages import Event003Message, EventMessage
from models.admin import rejected_webhooks
from models.admin.rejected_webhooks import Rejection
from models.jobs import attempts
from models.ratelimit import call_log


def was_sent(job_id: UUID, provider_job_id: str | None) -> bool:
    """True if one of the job's attempts has this provider job, so that an event about it is late but genuine."""
    if provider_job_id is None:
        return False
    return any(attempt.provider_job_id == provider_job_id for attempt in attempts.for_job(job_id))


def record_late_event(context: Context, event: EventMessage | Event003Message, event_type: str | None) -> None:
    """Add a duplicate or late event to its job's timeline."""
    if event.body_sha256 is not None:
        call_log.record_late_webhook(event.job_id, event_type or "an event", event.body_sha256, context.clock())


def record_rejected_event(context: Context, event: EventMessage | Event003Message, route: str, reason: str) -> None:
    """Record an event's ids and the hash of its body, but none of its free text.

    Args:
        route: the route that received it.
        reason: a stable reason code.
    """
    payload = event.model_dump(mode="json", exclude_none=True, exclude={"body_sha256", "error"})
    rejection = Rejection(
        context.clock(), route, reason, str(event.job_id), payload=payload, body_sha256=event.body_sha256
    )
    rejected_webhooks.record_rejections([rejection])
