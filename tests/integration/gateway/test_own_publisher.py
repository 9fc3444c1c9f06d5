"""A program may give the gateway a publisher of its own."""

from types import SimpleNamespace

from tests.support.database import state_of
from tests.support.gateway_harness import RecordingPublisher, running_gateway


def test_a_publisher_that_was_written_for_release_0_2_gets_the_messages(tmp_path):
    recorder = RecordingPublisher()
    released = SimpleNamespace(
        ready=True, start=recorder.start, stop=recorder.stop, send=recorder.send, nudge=recorder.try_publish
    )
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", publisher=lambda _: released) as gateway:
        headers = {"Authorization": f"Bearer {gateway.token()}"}
        response = gateway.http.post("/v1/documents", files={"file": ("note.txt", b"A note.")}, headers=headers)
    assert response.status_code == 202
    assert [message.actor_name for message in recorder.enqueued] == ["check_budget"]
