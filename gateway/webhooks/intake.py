"""Verifies the provider's webhook events and publishes them durably."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from hashlib import sha256
from typing import Any, Final, NamedTuple

import structlog

from domain.clock import Clock
from domain.ids import new_id
from domain.wire.messages import MAX_EVENT_FIELD_CHARS, Message
from domain.wire.signatures import BadSignature, verify_lc
from gateway.http.bodies import parse_json
from gateway.http.problems import Problem
from gateway.publishing.publisher import Publisher

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)

EVENT_TYPES: Final = frozenset(
    f"parse.{name}" for name in ("pending", "running", "success", "error", "partial_success", "cancelled")
)
KNOWN_MEMBERS: Final = frozenset({"event_id", "event_type", "timestamp", "data"})
MAX_LOGGED_MEMBERS: Final = 10


class Asked(NamedTuple):
    """A request with an event.

    Args:
        signature: its one `LC-Signature`.
        request_id: the correlation id that its sender gave it; empty if it gave none.
    """

    job_id: str
    signature: bytes
    body: bytes
    request_id: str


class WebhookIntake:
    """Verifies and publishes events. `secret_keys` are the active 32-byte keys, newest first."""

    def __init__(self, secret_keys: Sequence[bytes], publisher: Publisher, clock: Clock) -> None:
        self._secret_keys, self._publisher, self._clock = secret_keys, publisher, clock

    def verify(self, job_id: str, signatures: Sequence[bytes], body: bytes) -> dict[str, Any]:
        """Verify a body's signature, then parse it.

        Raises:
            BadSignature: the signature is invalid.
            Problem: 400, the body is signed but is not an event.
        """
        verify_lc(self._secret_keys, job_id, signatures, body)
        return _parse_event(body)

    async def publish(self, job_id: str, event: Mapping[str, Any], body: bytes, request_id: str) -> None:
        """Return once the event is durable. On `StoreUnavailable` the provider sends it again."""
        await self._publisher.send(_message(job_id, event, body, request_id, self._now_ms()))
        _log_unknown_names(event, job_id, request_id)

    def begin(self, asked: Sequence[Asked], then: Callable[[bool], None]) -> Sequence[str | None]:
        """Begin to take events in, all of them together.

        Args:
            then: called later, if any was begun: True if those are safe, otherwise nobody knows.

        Returns:
            For each its correlation id; None if it was not begun, since it is not right or can't be sent at once.
        """
        events, now_ms = [self._read(each) for each in asked], self._now_ms()
        messages = [
            None if event is None else _message(each.job_id, event, each.body, each.request_id, now_ms)
            for each, event in zip(asked, events, strict=True)
        ]
        going = [message for message in messages if message is not None]
        if not going or not self._publisher.begin(going, then):
            return [None] * len(asked)
        return [self._begun(*each) for each in zip(asked, events, messages, strict=True)]

    def _read(self, asked: Asked) -> dict[str, Any] | None:
        try:
            return self.verify(asked.job_id, [asked.signature], asked.body)
        except (BadSignature, Problem):
            return None

    def _begun(self, asked: Asked, event: dict[str, Any] | None, message: Message | None) -> str | None:
        if event is None or message is None:
            return None
        request_id = asked.request_id or message.message_id
        _log_unknown_names(event, asked.job_id, request_id)
        return request_id

    def _now_ms(self) -> int:
        return int(self._clock().timestamp() * 1000)


def _message(job_id: str, event: Mapping[str, Any], body: bytes, request_id: str, now_ms: int) -> Message:
    message_id = new_id()
    # The job's own correlation id is in the database, which this route does not query.
    labels = {"request_id": request_id or message_id}
    return Message("ingest_result", _payload(job_id, event, body), message_id, now_ms, labels)


def _parse_event(body: bytes) -> dict[str, Any]:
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
    for name, text in (
        ("event_id", event.get("event_id")),
        ("event_type", event.get("event_type")),
        ("provider_job_id", provider_job_id),
    ):
        if isinstance(text, str):
            payload[name] = text[:MAX_EVENT_FIELD_CHARS]
    return payload


def _log_unknown_names(event: Mapping[str, Any], job_id: str, request_id: str) -> None:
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
