"""Our AMQP frame encoder produces the same bytes as pika."""

from __future__ import annotations

import pytest
from pika import frame, spec

from gateway.publishing.amqp_frames import publish_frames

FRAME_MAX = 4096


def test_frames_match_pika_at_every_length() -> None:
    """Some lengths contain a byte that is special in the frame template."""
    for size in range(1200):
        headers = {"job_id": "j", "tenant": "t" * size}
        properties = spec.BasicProperties("application/json", headers=headers, delivery_mode=2, message_id="m")
        encoded = publish_frames(37, "notify", b"x" * size, "m", headers, 1 << 17)
        method = frame.Method(37, spec.Basic.Publish(exchange="", routing_key="notify", mandatory=True))
        expected = [method, frame.Header(37, size, properties), *([frame.Body(37, b"x" * size)] if size else [])]
        assert encoded == b"".join(each.marshal() for each in expected), size


@pytest.mark.parametrize("size", [0, 1, 37, FRAME_MAX - 8, FRAME_MAX - 7, 3 * FRAME_MAX])
def test_frames_match_pika_when_the_body_is_split(size: int) -> None:
    # 37 is the percent sign, the placeholder character of the frame template.
    headers = {"job_id": "j" * 37, "tenant": "Bäckerei, 100 %"} if size else {}
    body = b"x" * size
    properties = spec.BasicProperties("application/json", headers=headers, delivery_mode=2, message_id="id-é")
    publish = spec.Basic.Publish(exchange="", routing_key="result-ingest", mandatory=True)
    max_body = FRAME_MAX - spec.FRAME_HEADER_SIZE - spec.FRAME_END_SIZE
    expected = [frame.Method(7, publish), frame.Header(7, size, properties)]
    expected += [frame.Body(7, body[at : at + max_body]) for at in range(0, size, max_body)]
    encoded = publish_frames(7, "result-ingest", body, "id-é", headers, FRAME_MAX)
    assert encoded == b"".join(each.marshal() for each in expected)
