"""Outgoing CloudEvents."""

from datetime import UTC, datetime
from uuid import UUID, uuid4, uuid5

from domain.wire.events import EventType, cloud_event, encode_event

NOW = datetime(2026, 12, 17, tzinfo=UTC)


def test_every_event_has_a_correlation_id() -> None:
    """It is the submission's correlation id, or the event's own id if no submission caused it."""
    correlation_id = str(uuid4())
    document_event = cloud_event(EventType.PARSED, uuid4(), {"correlation_id": correlation_id}, instance="i", now=NOW)
    service_event = cloud_event(EventType.DEGRADED, "create", {"why": "it is down"}, instance="i", now=NOW)
    assert document_event["data"]["correlation_id"] == correlation_id
    assert service_event["data"] == {"correlation_id": service_event["id"], "why": "it is down"}


def test_an_event_is_a_cloud_event() -> None:
    subject = UUID("11111111-2222-4333-8444-555555555555")
    made = [cloud_event(EventType.PARSED, subject, {"pages": 1}, instance="inst", now=NOW) for _ in range(2)]
    assert made[0] == made[1], "however often it is made, a receiver knows it again"
    assert made[0] == {
        "specversion": "1.0",
        "id": str(uuid5(subject, "document.parsed")),
        "source": "/parsegate/inst",
        "type": "document.parsed",
        "subject": str(subject),
        "time": "2026-12-17T00:00:00.000000Z",
        "datacontenttype": "application/json",
        "data": {"correlation_id": made[0]["id"], "pages": 1},
    }
    assert encode_event({"a": "é", "b": 1}) == '{"a":"é","b":1}'
