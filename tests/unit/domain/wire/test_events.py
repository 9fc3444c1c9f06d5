"""CloudEvents as they go out."""

from __future__ import annotations

from datetime import UTC, datetime
from uuid import UUID, uuid4, uuid5

from domain.wire.events import EventType, cloud_event, encode_event

NOW = datetime(2026, 12, 17, tzinfo=UTC)


def test_every_event_has_a_correlation_id() -> None:
    """Its order's, or its own where no order has caused it."""
    order = str(uuid4())
    ordered = cloud_event(EventType.PARSED, uuid4(), {"correlation_id": order}, instance="i", now=NOW)
    by_itself = cloud_event(EventType.DEGRADED, "create", {"why": "it is down"}, instance="i", now=NOW)
    assert ordered["data"]["correlation_id"] == order
    assert by_itself["data"] == {"correlation_id": by_itself["id"], "why": "it is down"}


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
