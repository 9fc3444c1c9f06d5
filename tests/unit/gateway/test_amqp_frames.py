"""What we write ourselves is what pika would write."""

from __future__ import annotations

import pytest
from pika import frame, spec

from gateway.publishing.amqp_frames import publish_frames

FRAME_MAX = 4096


def test_a_frame_of_any_length_is_pikas_own() -> None:
    """Some lengths have a byte in them that means something where the frames are filled in."""
    for size in range(1200):
        headers = {"job_id": "j", "tenant": "t" * size}
        properties = spec.BasicProperties("application/json", headers=headers, delivery_mode=2, message_id="m")
        said = publish_frames(37, "notify", b"x" * size, "m", headers, 1 << 17)
        method = frame.Method(37, spec.Basic.Publish(exchange="", routing_key="notify", mandatory=True))
        expected = [method, frame.Header(37, size, properties), *([frame.Body(37, b"x" * size)] if size else [])]
        assert said == b"".join(each.marshal() for each in expected), size


@pytest.mark.parametrize("size", [0, 1, 37, FRAME_MAX - 8, FRAME_MAX - 7, 3 * FRAME_MAX])
def test_frames_are_pikas_own(size: int) -> None:
    # 37 is the byte of a percent sign, which the frames are filled in by.
    headers = {"job_id": "j" * 37, "tenant": "Bäckerei, 100 %"} if size else {}
    body = b"x" * size
    properties = spec.BasicProperties("application/json", headers=headers, delivery_mode=2, message_id="id-é")
    publish = spec.Basic.Publish(exchange="", routing_key="result-ingest", mandatory=True)
    most = FRAME_MAX - spec.FRAME_HEADER_SIZE - spec.FRAME_END_SIZE
    expected = [frame.Method(7, publish), frame.Header(7, size, properties)]
    expected += [frame.Body(7, body[at : at + most]) for at in range(0, size, most)]
    said = publish_frames(7, "result-ingest", body, "id-é", headers, FRAME_MAX)
    assert said == b"".join(each.marshal() for each in expected)
