"""Parses the provider's webhook events and turns them into messages."""

from collections.abc import Mapping
from datetime import datetime
from hashlib import sha256
from typing import Any, Final

import structlog

from domain.ids import new_id
from domain.wire.messages import MAX_EVENT_FIELD_CHARS, Message
from gateway.http.bodies import parse_json
from gateway.http.problems import Problem

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)

EVENT_TYPES: Final = frozenset(
    f"parse.{name}" for name in ("pending", "running", "success", "error", "partial_success", "cancelled")
)
KNOWN_MEMBERS: Final = frozenset({"event_id", "event_type", "timestamp", "data"})
MAX_LOGGED_MEMBERS: Final = 10


def event_message(job_id: str, event: Mapping[str, Any], body: bytes, request_id: str, now: datetime) -> Message:
    """Return the message that makes a worker check the event's job."""
    # The job's own correlation id is in the database, which this route does not query.
    labels = {"request_id": request_id}
    return Message("ingest_result", _payload(job_id, event, body), new_id(), int(now.timestamp() * 1000), labels)


def parse_event(body: bytes) -> dict[str, Any]:
    """Parse either of the provider's formats: a JSON object, or a JSON string that contains one (the default)."""
    try:
        event = parse_json(body)
        if isinstance(event, str):
            event = parse_json(event)
    except ValueError:
        event = None
    if not isinstance(event, dict):
        raise Problem(400, "not_an_event", "The body must be a JSON object, or a JSON string that contains one.")
    return event


def _payload(job_id: str, event: Mapping[str, Any], body: bytes) -> dict[str, str]:
    data = event.get("data")
    provider_job_id = data.get("job_id") or data.get("id") if isinstance(data, dict) else None
    payload = {"job_id": job_id, "body_sha256": sha256(body).hexdigest()}
    if isinstance(event_id := event.get("event_id"), str):
        payload["event_id"] = event_id[:MAX_EVENT_FIELD_CHARS]
    if isinstance(event_type := event.get("event_type"), str):
        payload["event_type"] = event_type[:MAX_EVENT_FIELD_CHARS]
    if isinstance(provider_job_id, str):
        payload["provider_job_id"] = provider_job_id[:MAX_EVENT_FIELD_CHARS]
    return payload


def log_unknown_names(event: Mapping[str, Any], job_id: str, request_id: str) -> None:
    """Log unknown event types and members. The provider's docs disagree on them, so every event is accepted."""
    name = event.get("event_type")
    if event.keys() <= KNOWN_MEMBERS and isinstance(name, str) and name in EVENT_TYPES:
        return
    log.info(
        "webhook event has unknown names",
        job_id=job_id,
        event_type=name[:MAX_EVENT_FIELD_CHARS] if isinstance(name, str) else None,
        unknown_members=[
            other[:MAX_EVENT_FIELD_CHARS] for other in sorted(event.keys() - KNOWN_MEMBERS)[:MAX_LOGGED_MEMBERS]
        ],
        correlation_id=request_id,
    )
