"""Signed events that come late or can't be meant: they change nothing, and are kept for people to see."""

from __future__ import annotations

from uuid import UUID

from actors.context import Services
from domain.wire.messages import Event003Message, EventMessage
from models.admin import rejected_webhooks
from models.admin.rejected_webhooks import Rejection
from models.jobs import attempts
from models.ratelimit import call_log


def was_sent(job_id: UUID, provider_job_id: str | None) -> bool:
    """True if an attempt of the job was made as this one at the provider: an event about it is late, not impossible."""
    if provider_job_id is None:
        return False
    return any(one.provider_job_id == provider_job_id for one in attempts.attempts_of(job_id))


def keep_late(services: Services, event: EventMessage | Event003Message, event_type: str | None) -> None:
    """Put an event on its job's record that was told before, or that the provider's own word was faster than."""
    if event.body_sha256 is not None:
        call_log.keep_late(event.job_id, event_type or "an event", event.body_sha256, services.clock())


def keep_event(services: Services, event: EventMessage | Event003Message, route: str, reason: str) -> None:
    """Put an event on record: what it names, and the hash of its body, but none of the body's own words.

    Args:
        route: where it came in.
        reason: a stable word.
    """
    said = event.model_dump(mode="json", exclude_none=True, exclude={"body_sha256", "error"})
    kept = Rejection(services.clock(), route, reason, str(event.job_id), said=said, body_sha256=event.body_sha256)
    rejected_webhooks.keep([kept])
